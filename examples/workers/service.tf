# The service that the workers ask: a web server with a password and a private name, in the default VPC.
variable "password" {
  description = "Of the service; letters and digits. A standby reads it from the replica."
  type        = string
  default     = null
  sensitive   = true
}

data "aws_vpc" "default" {
  default = true
}

resource "aws_instance" "prices" {
  ami           = var.image
  instance_type = "t2.nano"
  user_data     = <<-END
    #!/bin/sh
    mkdir -p /srv/www
    echo 42 >/srv/www/price
    echo '/:worker:${local.password}' >/srv/httpd.conf
    httpd -p 80 -h /srv/www -c /srv/httpd.conf
  END
}

resource "aws_route53_zone" "shop" {
  name = "shop.internal"
  vpc {
    vpc_id = data.aws_vpc.default.id
  }
}

resource "aws_route53_record" "prices" {
  zone_id = aws_route53_zone.shop.id
  name    = "prices"
  type    = "A"
  ttl     = 60
  records = [aws_instance.prices.private_ip]
}

resource "aws_secretsmanager_secret" "prices" {
  count                   = local.standby ? 0 : 1
  name                    = "prices"
  recovery_window_in_days = 0
  dynamic "replica" {
    for_each = compact([var.replica_region])
    content {
      region = replica.value
    }
  }
}

resource "aws_secretsmanager_secret_version" "prices" {
  count         = local.standby ? 0 : 1
  secret_id     = aws_secretsmanager_secret.prices[0].id
  secret_string = var.password
}

data "aws_secretsmanager_secret" "replica" {
  count = local.standby ? 1 : 0
  name  = "prices"
}

data "aws_secretsmanager_secret_version" "replica" {
  count     = local.standby ? 1 : 0
  secret_id = "prices"
}

locals {
  secret   = local.standby ? data.aws_secretsmanager_secret.replica[0].arn : aws_secretsmanager_secret_version.prices[0].secret_id
  password = local.standby ? data.aws_secretsmanager_secret_version.replica[0].secret_string : var.password
}
