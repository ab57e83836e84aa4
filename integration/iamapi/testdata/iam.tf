terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {}
variable "actions" { default = ["s3:GetObject"] }
variable "team" { default = "blue" }
variable "members" { default = ["alice"] }

provider "aws" {
  endpoints {
    iam = var.endpoint
    kms = var.endpoint
    sts = var.endpoint
  }
}

resource "aws_iam_user" "alice" {
  name = "alice"
  path = "/people/"
  tags = { team = var.team }
}
resource "aws_iam_user" "bob" {
  name          = "bob"
  force_destroy = true
}
resource "aws_iam_access_key" "alice" { user = aws_iam_user.alice.name }
resource "aws_iam_user_policy" "alice" {
  name   = "read"
  user   = aws_iam_user.alice.name
  policy = data.aws_iam_policy_document.it.json
}
resource "aws_iam_group" "staff" { name = "staff" }
resource "aws_iam_group_policy" "staff" {
  name   = "read"
  group  = aws_iam_group.staff.name
  policy = data.aws_iam_policy_document.it.json
}
resource "aws_iam_group_membership" "staff" {
  name       = "staff"
  group      = aws_iam_group.staff.name
  users      = var.members
  depends_on = [aws_iam_user.alice, aws_iam_user.bob]
}
resource "aws_iam_policy" "it" {
  name        = "photos"
  description = "for photos"
  tags        = { team = var.team }
  policy      = data.aws_iam_policy_document.it.json
}
resource "aws_iam_user_policy_attachment" "alice" {
  user       = aws_iam_user.alice.name
  policy_arn = aws_iam_policy.it.arn
}
resource "aws_iam_group_policy_attachment" "staff" {
  group      = aws_iam_group.staff.name
  policy_arn = "arn:aws:iam::aws:policy/AmazonEC2ReadOnlyAccess"
}
resource "aws_iam_role" "it" {
  name                 = "photos"
  path                 = "/jobs/"
  description          = "of team ${var.team}"
  permissions_boundary = "arn:aws:iam::aws:policy/PowerUserAccess"
  tags                 = { team = var.team }
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { AWS = aws_iam_user.alice.arn }, Action = "sts:AssumeRole" }]
  })
}
resource "aws_iam_role_policy" "it" {
  name   = "read"
  role   = aws_iam_role.it.name
  policy = data.aws_iam_policy_document.it.json
}
resource "aws_iam_role_policy_attachment" "it" {
  role       = aws_iam_role.it.name
  policy_arn = aws_iam_policy.it.arn
}
resource "aws_iam_instance_profile" "it" {
  name = "photos"
  role = aws_iam_role.it.name
  tags = { team = var.team }
}
resource "aws_iam_service_linked_role" "it" {
  aws_service_name = "autoscaling.amazonaws.com"
  custom_suffix    = "photos"
  description      = "of team ${var.team}"
  tags             = { team = var.team }
}
resource "aws_iam_openid_connect_provider" "it" {
  url             = "https://id.example.test/realm"
  client_id_list  = ["sts.amazonaws.com", var.team]
  thumbprint_list = [sha1(var.team)]
  tags            = { team = var.team }
}
resource "aws_iam_account_alias" "it" { account_alias = "photos" }
resource "aws_iam_account_password_policy" "it" { minimum_password_length = 10 + length(var.team) }
resource "aws_kms_key" "it" { description = "of team ${var.team}" }
resource "aws_kms_alias" "it" {
  name          = "alias/photos"
  target_key_id = aws_kms_key.it.key_id
}

data "aws_iam_policy_document" "it" {
  statement {
    actions   = var.actions
    resources = ["arn:aws:s3:::photos/*"]
  }
}

output "key" { value = aws_iam_access_key.alice.id }
