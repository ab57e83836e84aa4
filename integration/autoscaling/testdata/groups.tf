terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "image" {}
variable "subnet" {}
variable "vpc" {}
variable "size" { type = number }

resource "aws_launch_configuration" "old" {
  image_id      = var.image
  instance_type = "t3.nano"
  user_data     = "hello"
  root_block_device { volume_size = 9 }
}

resource "aws_autoscaling_group" "old" {
  launch_configuration = aws_launch_configuration.old.name
  availability_zones   = ["us-east-1a", "us-east-1b"]
  min_size             = 1
  max_size             = 1
  force_delete         = true
  initial_lifecycle_hook {
    name                 = "down"
    lifecycle_transition = "autoscaling:EC2_INSTANCE_TERMINATING"
  }
  lifecycle { ignore_changes = [tag] }
}

resource "aws_autoscaling_group_tag" "old" {
  autoscaling_group_name = aws_autoscaling_group.old.name
  tag {
    key                 = "size"
    value               = var.size
    propagate_at_launch = false
  }
}

resource "aws_autoscaling_lifecycle_hook" "old" {
  name                   = "up"
  autoscaling_group_name = aws_autoscaling_group.old.name
  lifecycle_transition   = "autoscaling:EC2_INSTANCE_LAUNCHING"
  heartbeat_timeout      = 60 * var.size
}

resource "aws_autoscaling_group" "web" {
  name                    = "web"
  vpc_zone_identifier     = [var.subnet]
  min_size                = var.size
  max_size                = 4
  default_instance_warmup = 1
  protect_from_scale_in   = true
  termination_policies    = var.size == 1 ? ["OldestInstance"] : []
  suspended_processes     = var.size == 1 ? ["AZRebalance"] : []
  enabled_metrics         = var.size == 1 ? ["GroupMinSize"] : ["GroupMaxSize"]
  launch_template {
    name    = "web"
    version = var.size
  }
  instance_refresh {
    strategy = "Rolling"
    preferences { scale_in_protected_instances = "Refresh" }
  }
  tag {
    key                 = "size"
    value               = var.size
    propagate_at_launch = true
  }
}

resource "aws_lb_target_group" "web" {
  vpc_id   = var.vpc
  protocol = "HTTP"
  port     = 80
}

resource "aws_autoscaling_attachment" "web" {
  autoscaling_group_name = aws_autoscaling_group.web.name
  lb_target_group_arn    = aws_lb_target_group.web.arn
}

resource "aws_autoscaling_schedule" "night" {
  scheduled_action_name  = "night"
  autoscaling_group_name = aws_autoscaling_group.web.name
  recurrence             = "0 20 29 2 *"
  time_zone              = "Europe/Berlin"
  min_size               = -1
  max_size               = -1
  desired_capacity       = var.size
}

resource "aws_autoscaling_policy" "simple" {
  name                   = "simple"
  autoscaling_group_name = aws_autoscaling_group.web.name
  adjustment_type        = "ChangeInCapacity"
  scaling_adjustment     = -var.size
}

resource "aws_autoscaling_policy" "step" {
  name                   = "step"
  autoscaling_group_name = aws_autoscaling_group.web.name
  policy_type            = "StepScaling"
  adjustment_type        = "PercentChangeInCapacity"
  step_adjustment {
    scaling_adjustment          = 10 * var.size
    metric_interval_lower_bound = 0
  }
}

resource "aws_autoscaling_policy" "cpu" {
  name                   = "cpu"
  autoscaling_group_name = aws_autoscaling_group.web.name
  policy_type            = "TargetTrackingScaling"
  target_tracking_configuration {
    target_value = 30 * var.size
    predefined_metric_specification { predefined_metric_type = "ASGAverageCPUUtilization" }
  }
}

resource "aws_autoscaling_policy" "backlog" {
  name                   = "backlog"
  autoscaling_group_name = aws_autoscaling_group.web.name
  policy_type            = "TargetTrackingScaling"
  target_tracking_configuration {
    target_value = 5
    customized_metric_specification {
      metrics {
        id          = "jobs"
        return_data = false
        metric_stat {
          stat = "Sum"
          metric {
            namespace   = "App"
            metric_name = "Jobs"
          }
        }
      }
      metrics {
        id         = "half"
        expression = "jobs / 2"
      }
    }
  }
}
