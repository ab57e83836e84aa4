# A bucket, and an instance whose role may read that bucket. Test it with ./test.sh.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 5.100" }
  }
}

variable "name" {
  type    = string
  default = "reports"
}

resource "aws_s3_bucket" "reports" {
  bucket = var.name
  tags   = { team = "finance" }
}

resource "aws_iam_role" "reader" {
  name = var.name
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "read" {
  name = "read"
  role = aws_iam_role.reader.name
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "s3:GetObject", Resource = "${aws_s3_bucket.reports.arn}/*" }]
  })
}

resource "aws_iam_instance_profile" "reader" {
  name = var.name
  role = aws_iam_role.reader.name
}

data "aws_ami" "newest" {
  owners      = ["amazon"]
  most_recent = true
}

resource "aws_instance" "reader" {
  ami                  = data.aws_ami.newest.id
  instance_type        = "t3.micro"
  iam_instance_profile = aws_iam_instance_profile.reader.name
}
