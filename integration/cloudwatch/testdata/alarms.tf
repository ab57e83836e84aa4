terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {}
variable "changed" { default = false }

provider "aws" {
  endpoints {
    iam        = var.endpoint
    sts        = var.endpoint
    cloudwatch = var.endpoint
  }
}

resource "aws_cloudwatch_metric_alarm" "idle" {
  alarm_name          = "idle"
  namespace           = "AWS/EC2"
  metric_name         = "CPUUtilization"
  dimensions          = { InstanceId = "i-0123456789abcdef0" }
  statistic           = "Average"
  period              = 300
  evaluation_periods  = 3
  comparison_operator = "LessThanOrEqualToThreshold"
  threshold           = var.changed ? 2.5 : 0
  alarm_actions       = ["arn:aws:automate:us-east-1:ec2:stop"]
  tags                = var.changed ? { b = "2" } : { a = "1" }
}

resource "aws_cloudwatch_metric_alarm" "slow" {
  alarm_name                            = "slow"
  alarm_description                     = "Requests are slow."
  namespace                             = "App"
  metric_name                           = "Latency"
  unit                                  = "Seconds"
  extended_statistic                    = "p99.9"
  evaluate_low_sample_count_percentiles = "ignore"
  period                                = 10
  evaluation_periods                    = 3
  datapoints_to_alarm                   = 2
  comparison_operator                   = "GreaterThanThreshold"
  threshold                             = 1
  treat_missing_data                    = "notBreaching"
  actions_enabled                       = var.changed
}

resource "aws_cloudwatch_metric_alarm" "math" {
  alarm_name          = "math"
  evaluation_periods  = 1
  comparison_operator = "GreaterThanThreshold"
  threshold           = 10
  metric_query {
    id          = "rate"
    expression  = "errors / PERIOD(errors)"
    label       = "Errors per second"
    return_data = true
  }
  metric_query {
    id = "errors"
    metric {
      namespace   = "App"
      metric_name = "Errors"
      period      = 120
      stat        = "Sum"
    }
  }
}
