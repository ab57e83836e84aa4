# The resources of web.stack.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

provider "aws" { s3_use_path_style = true }

variable "endpoint" {}
variable "image" {}

resource "aws_vpc" "web" {
  cidr_block           = "10.0.0.0/16"
  enable_dns_hostnames = true
}

resource "aws_internet_gateway" "web" {}

resource "aws_internet_gateway_attachment" "web" {
  vpc_id              = aws_vpc.web.id
  internet_gateway_id = aws_internet_gateway.web.id
}

resource "aws_route_table" "public" { vpc_id = aws_vpc.web.id }

resource "aws_route" "internet" {
  route_table_id         = aws_route_table.public.id
  destination_cidr_block = "0.0.0.0/0"
  gateway_id             = aws_internet_gateway.web.id
  depends_on             = [aws_internet_gateway_attachment.web]
}

resource "aws_subnet" "front" {
  count             = 2
  vpc_id            = aws_vpc.web.id
  cidr_block        = "10.0.${count.index}.0/24"
  availability_zone = ["us-east-1a", "us-east-1b"][count.index]
}

resource "aws_subnet" "back" {
  count             = 2
  vpc_id            = aws_vpc.web.id
  cidr_block        = "10.0.1${count.index}.0/24"
  availability_zone = ["us-east-1a", "us-east-1b"][count.index]
}

resource "aws_route_table" "private" {
  count  = 2
  vpc_id = aws_vpc.web.id
}

resource "aws_route_table_association" "front" {
  count          = 2
  subnet_id      = aws_subnet.front[count.index].id
  route_table_id = aws_route_table.public.id
}

resource "aws_route_table_association" "back" {
  count          = 2
  subnet_id      = aws_subnet.back[count.index].id
  route_table_id = aws_route_table.private[count.index].id
}

resource "aws_eip" "nat" {
  count  = 2
  domain = "vpc"
}

resource "aws_nat_gateway" "web" {
  count         = 2
  subnet_id     = aws_subnet.front[count.index].id
  allocation_id = aws_eip.nat[count.index].id
  depends_on    = [aws_internet_gateway_attachment.web]
}

resource "aws_route" "out" {
  count                  = 2
  route_table_id         = aws_route_table.private[count.index].id
  destination_cidr_block = "0.0.0.0/0"
  nat_gateway_id         = aws_nat_gateway.web[count.index].id
}

resource "aws_security_group" "front" { vpc_id = aws_vpc.web.id }

resource "aws_security_group" "back" { vpc_id = aws_vpc.web.id }

resource "aws_vpc_security_group_ingress_rule" "front" {
  security_group_id = aws_security_group.front.id
  ip_protocol       = "tcp"
  from_port         = 80
  to_port           = 80
  cidr_ipv4         = "0.0.0.0/0"
}

resource "aws_vpc_security_group_ingress_rule" "back" {
  security_group_id            = aws_security_group.back.id
  ip_protocol                  = "tcp"
  from_port                    = 80
  to_port                      = 80
  referenced_security_group_id = aws_security_group.front.id
}

resource "aws_lb" "web" {
  subnets         = aws_subnet.front[*].id
  security_groups = [aws_security_group.front.id]
  depends_on      = [aws_internet_gateway_attachment.web]
}

resource "aws_lb_target_group" "web" {
  vpc_id               = aws_vpc.web.id
  protocol             = "HTTP"
  port                 = 80
  deregistration_delay = 0
}

resource "aws_lb_listener" "web" {
  load_balancer_arn = aws_lb.web.arn
  protocol          = "HTTP"
  port              = 80
  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.web.arn
  }
}

resource "aws_s3_bucket" "assets" {}

resource "aws_iam_role" "web" {
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "read" {
  role = aws_iam_role.web.name
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "s3:GetObject", Resource = "${aws_s3_bucket.assets.arn}/*" }]
  })
}

resource "aws_iam_instance_profile" "web" { role = aws_iam_role.web.name }

resource "aws_launch_template" "web" {
  image_id               = var.image
  instance_type          = "t3.nano"
  vpc_security_group_ids = [aws_security_group.back.id]
  iam_instance_profile { arn = aws_iam_instance_profile.web.arn }
}

resource "aws_autoscaling_group" "web" {
  min_size            = 2
  max_size            = 4
  vpc_zone_identifier = aws_subnet.back[*].id
  target_group_arns   = [aws_lb_target_group.web.arn]
  force_delete        = true # as a stack does
  launch_template {
    id      = aws_launch_template.web.id
    version = aws_launch_template.web.latest_version
  }
}

resource "aws_autoscaling_policy" "grow" {
  name                   = "grow"
  autoscaling_group_name = aws_autoscaling_group.web.name
  adjustment_type        = "ChangeInCapacity"
  scaling_adjustment     = 1
}

resource "aws_sns_topic" "alerts" {}

resource "aws_cloudwatch_metric_alarm" "busy" {
  alarm_name          = "busy"
  namespace           = "AWS/EC2"
  metric_name         = "CPUUtilization"
  statistic           = "Average"
  period              = 300
  evaluation_periods  = 2
  threshold           = 80
  comparison_operator = "GreaterThanThreshold"
  dimensions          = { AutoScalingGroupName = aws_autoscaling_group.web.name }
  alarm_actions       = [aws_autoscaling_policy.grow.arn, aws_sns_topic.alerts.arn]
}

resource "aws_cloudwatch_log_group" "web" {}

resource "aws_ssm_parameter" "name" {
  name  = "name"
  type  = "String"
  value = aws_lb.web.dns_name
}

resource "aws_instance" "bastion" {
  ami           = var.image
  instance_type = "t3.nano"
  subnet_id     = aws_subnet.front[0].id
}
