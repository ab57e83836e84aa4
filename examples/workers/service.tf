# The service that the workers ask: a web server with a password and a private name, in the default VPC.
variable "password" {
  description = "Of the service; letters and digits."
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
    echo '/:worker:${var.password}' >/srv/httpd.conf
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
  name                    = "prices"
  recovery_window_in_days = 0
}

resource "aws_secretsmanager_secret_version" "prices" {
  secret_id     = aws_secretsmanager_secret.prices.id
  secret_string = var.password
}
