terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {}
variable "given" { type = map(string) } # the variables of the test's fixture
variable "changed" { default = false }

provider "aws" {
  endpoints {
    acm   = var.endpoint
    ec2   = var.endpoint
    elb   = var.endpoint
    elbv2 = var.endpoint
    iam   = var.endpoint
    sts   = var.endpoint
  }
}

locals {
  tags    = var.changed ? { b = "2" } : { a = "1" }
  subnets = [var.given.a, var.changed ? var.given.c : var.given.b]
}

resource "aws_acm_certificate" "web" {
  certificate_body  = var.changed ? var.given.cert2 : var.given.cert
  certificate_chain = var.changed ? var.given.ca2 : var.given.ca
  private_key       = var.changed ? var.given.key2 : var.given.key
  tags              = local.tags
}

resource "aws_iam_server_certificate" "web" {
  certificate_body = var.given.cert
  private_key      = var.given.key
}

resource "aws_lb" "app" {
  subnets                    = local.subnets
  security_groups            = [var.given.sg]
  idle_timeout               = var.changed ? 120 : 60
  drop_invalid_header_fields = var.changed
  tags                       = local.tags
}

resource "aws_lb_target_group" "plain" {
  vpc_id   = var.given.vpc
  protocol = "HTTP"
  port     = 80
}

resource "aws_lb_target_group" "full" {
  vpc_id                        = var.given.vpc
  protocol                      = "HTTP"
  port                          = 8080
  deregistration_delay          = 5
  load_balancing_algorithm_type = "least_outstanding_requests"
  tags                          = local.tags
  health_check {
    path     = var.changed ? "/ready" : "/"
    matcher  = "200-299"
    interval = 10
  }
  stickiness {
    type        = var.changed ? "app_cookie" : "lb_cookie"
    cookie_name = var.changed ? "session" : null
  }
}

resource "aws_lb_target_group_attachment" "instance" {
  target_group_arn = aws_lb_target_group.plain.arn
  target_id        = var.given.i
}

resource "aws_lb_listener" "http" {
  load_balancer_arn = aws_lb.app.arn
  port              = 80
  default_action {
    type = "redirect"
    redirect {
      protocol    = "HTTPS"
      port        = "443"
      status_code = "HTTP_301"
    }
  }
}

resource "aws_lb_listener" "https" {
  load_balancer_arn = aws_lb.app.arn
  port              = 443
  protocol          = "HTTPS"
  certificate_arn   = aws_acm_certificate.web.arn
  ssl_policy        = var.changed ? "ELBSecurityPolicy-TLS13-1-2-2021-06" : null
  tags              = local.tags
  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.plain.arn
  }
}

resource "aws_lb_listener_certificate" "second" {
  listener_arn    = aws_lb_listener.https.arn
  certificate_arn = aws_iam_server_certificate.web.arn
}

resource "aws_lb_listener_rule" "weighted" {
  listener_arn = aws_lb_listener.https.arn
  priority     = var.changed ? 200 : 100
  condition {
    host_header { values = ["*.example.com"] }
  }
  condition {
    path_pattern { values = [var.changed ? "/v2/*" : "/v1/*"] }
  }
  action {
    type = "forward"
    forward {
      target_group { arn = aws_lb_target_group.plain.arn }
      target_group {
        arn    = aws_lb_target_group.full.arn
        weight = var.changed ? 9 : 0
      }
      stickiness {
        enabled  = var.changed
        duration = 600
      }
    }
  }
}

resource "aws_lb_listener_rule" "fixed" {
  listener_arn = aws_lb_listener.http.arn
  condition {
    http_header {
      http_header_name = "X-Test"
      values           = ["yes"]
    }
  }
  condition {
    query_string { value = "debug" }
  }
  condition {
    source_ip { values = ["192.0.2.0/24"] }
  }
  condition {
    http_request_method { values = ["PUT"] }
  }
  action {
    type = "fixed-response"
    fixed_response {
      content_type = "text/plain"
      status_code  = "403"
    }
  }
}

resource "aws_eip" "net" {}

resource "aws_lb" "net" {
  load_balancer_type               = "network"
  enable_cross_zone_load_balancing = var.changed
  subnet_mapping {
    subnet_id     = var.given.a
    allocation_id = aws_eip.net.id
  }
}

resource "aws_lb_target_group" "tcp" {
  vpc_id            = var.given.vpc
  protocol          = "TCP"
  port              = 22
  target_type       = "ip"
  proxy_protocol_v2 = var.changed
  health_check { protocol = var.changed ? "HTTP" : "TCP" }
}

resource "aws_lb_target_group_attachment" "address" {
  target_group_arn = aws_lb_target_group.tcp.arn
  target_id        = "10.0.0.99"
}

resource "aws_lb_listener" "tcp" {
  load_balancer_arn = aws_lb.net.arn
  port              = 22
  protocol          = "TCP"
  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.tcp.arn
  }
}

resource "aws_elb" "old" {
  subnets             = local.subnets
  instances           = var.changed ? [] : [var.given.i]
  connection_draining = var.changed
  tags                = local.tags
  dynamic "listener" {
    for_each = { 25 = "tcp", 80 = "http", 81 = "http", 443 = "https" }
    content {
      lb_port            = listener.key
      lb_protocol        = listener.value
      instance_port      = listener.key
      instance_protocol  = listener.value
      ssl_certificate_id = listener.value == "https" ? aws_iam_server_certificate.web.arn : null
    }
  }
  health_check {
    target              = var.changed ? "HTTP:80/ready" : "TCP:25"
    interval            = 10
    timeout             = 3
    healthy_threshold   = 2
    unhealthy_threshold = 2
  }
}

resource "aws_lb_cookie_stickiness_policy" "old" {
  name                     = "own"
  load_balancer            = aws_elb.old.id
  lb_port                  = 80
  cookie_expiration_period = 600
}

resource "aws_app_cookie_stickiness_policy" "old" {
  name          = "app"
  load_balancer = aws_elb.old.id
  lb_port       = 81
  cookie_name   = "session"
}

resource "aws_lb_ssl_negotiation_policy" "old" {
  name          = "strict"
  load_balancer = aws_elb.old.id
  lb_port       = 443
  dynamic "attribute" {
    for_each = { "Protocol-TLSv1.2" = true, "ECDHE-ECDSA-AES128-GCM-SHA256" = true, "RC4-MD5" = false }
    content {
      name  = attribute.key
      value = attribute.value
    }
  }
}

resource "aws_proxy_protocol_policy" "old" {
  load_balancer  = aws_elb.old.id
  instance_ports = ["25"]
}
