# Web servers behind an application load balancer, which replace themselves and grow with the load.
# docs/how-to/auto-scaling.md applies this configuration and tries it out.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 5.100" }
  }
}

variable "image" {
  description = "The ID that \"aureole image tiny\" prints."
  type        = string
}

variable "release" {
  description = "Shown on the page. A change replaces all instances."
  default     = "1"
}

output "url" {
  value = "http://${aws_lb.web.dns_name}/"
}

resource "aws_lb" "web" {
  name            = "web"
  subnets         = aws_route_table_association.public[*].subnet_id
  security_groups = [aws_security_group.balancer.id]
}

resource "aws_lb_target_group" "web" {
  name                 = "web"
  vpc_id               = aws_vpc.web.id
  protocol             = "HTTP"
  port                 = 80
  deregistration_delay = 10 # longer than any request
  health_check {
    interval            = 5
    timeout             = 4
    healthy_threshold   = 2
    unhealthy_threshold = 3
  }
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

resource "aws_launch_template" "web" {
  name                   = "web"
  image_id               = var.image
  instance_type          = "t2.nano"
  vpc_security_group_ids = [aws_security_group.instances.id]
  user_data = base64encode(templatefile("${path.module}/user-data.sh", {
    release = var.release, balancer = aws_lb.web.dns_name
  }))
}

resource "aws_autoscaling_group" "web" {
  name                      = "web"
  min_size                  = 2
  max_size                  = 3
  vpc_zone_identifier       = aws_route_table_association.private[*].subnet_id
  target_group_arns         = [aws_lb_listener.web.default_action[0].target_group_arn]
  health_check_type         = "ELB"
  health_check_grace_period = 300
  default_instance_warmup   = 20
  min_elb_capacity          = 2
  enabled_metrics           = ["GroupDesiredCapacity", "GroupInServiceInstances"]

  launch_template {
    id      = aws_launch_template.web.id
    version = aws_launch_template.web.latest_version
  }

  # An old instance drains only after a new one has passed the balancer's health check.
  instance_refresh {
    strategy = "Rolling"
    preferences {
      min_healthy_percentage = 100
      max_healthy_percentage = 200
    }
  }
}

# The thresholds are requests a minute for each instance, low enough for guests without KVM. One minute decides, so that
# you need not wait long.
locals {
  rules = {
    busy = { comparison = "GreaterThanThreshold", threshold = 240, change = 1 }
    idle = { comparison = "LessThanThreshold", threshold = 120, change = -1 }
  }
}

resource "aws_autoscaling_policy" "web" {
  for_each               = local.rules
  name                   = each.key
  autoscaling_group_name = aws_autoscaling_group.web.name
  policy_type            = "StepScaling"
  adjustment_type        = "ChangeInCapacity"
  step_adjustment {
    scaling_adjustment          = each.value.change
    metric_interval_lower_bound = each.value.change > 0 ? 0 : null
    metric_interval_upper_bound = each.value.change < 0 ? 0 : null
  }
}

resource "aws_cloudwatch_metric_alarm" "web" {
  for_each            = local.rules
  alarm_name          = "web-${each.key}"
  namespace           = "AWS/ApplicationELB"
  metric_name         = "RequestCountPerTarget"
  dimensions          = { LoadBalancer = aws_lb.web.arn_suffix, TargetGroup = aws_lb_target_group.web.arn_suffix }
  statistic           = "Sum"
  period              = 60
  evaluation_periods  = 1
  comparison_operator = each.value.comparison
  threshold           = each.value.threshold
  alarm_actions       = [aws_autoscaling_policy.web[each.key].arn]
}
