variable "changed" { default = false }

resource "aws_vpc" "main" { cidr_block = "10.0.0.0/16" }

resource "aws_route53_delegation_set" "main" {}

resource "aws_route53_zone" "public" {
  name              = "example.com"
  delegation_set_id = aws_route53_delegation_set.main.id
  force_destroy     = true
  comment           = var.changed ? "second" : "first"
  tags              = { team = var.changed ? "green" : "blue" }
}

resource "aws_route53_zone" "private" {
  name = "shop.internal"
  vpc { vpc_id = aws_vpc.main.id }
}

resource "aws_route53_health_check" "web" {
  type              = "HTTP"
  fqdn              = "localhost"
  port              = 80
  request_interval  = 30
  failure_threshold = var.changed ? 2 : 3
}

resource "aws_route53_record" "wildcard" {
  zone_id = aws_route53_zone.private.id
  name    = "*"
  type    = "TXT"
  ttl     = 60
  records = ["v=spf1 -all", var.changed ? "second" : "first"]
}

resource "aws_route53_record" "weighted" {
  count           = 2
  zone_id         = aws_route53_zone.public.id
  name            = "www"
  type            = "A"
  ttl             = 60
  records         = ["192.0.2.${count.index}"]
  set_identifier  = "set-${count.index}"
  health_check_id = aws_route53_health_check.web.id
  weighted_routing_policy { weight = count.index }
}

resource "aws_route53_record" "website" {
  zone_id = aws_route53_zone.public.id
  name    = "example.com"
  type    = "A"
  alias {
    zone_id                = "Z3AQBSTGFYJSTF"
    name                   = "s3-website-us-east-1.amazonaws.com"
    evaluate_target_health = false
  }
}

data "aws_caller_identity" "me" {}

resource "aws_secretsmanager_secret" "db" {
  name = "shop/db"
  tags = { team = var.changed ? "green" : "blue" }
}

resource "aws_secretsmanager_secret_version" "db" {
  secret_id     = aws_secretsmanager_secret.db.id
  secret_string = var.changed ? "second" : "first"
}

resource "aws_secretsmanager_secret_policy" "db" {
  secret_arn          = aws_secretsmanager_secret.db.arn
  block_public_policy = true
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect = "Allow", Principal = { AWS = data.aws_caller_identity.me.arn }
      Action = "secretsmanager:GetSecretValue", Resource = "*"
    }]
  })
}
