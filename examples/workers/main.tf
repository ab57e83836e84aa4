# Workers that exist only while there is work. README.md says how to try them.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = ">= 5.100" }
  }
}

variable "image" {
  description = "The ID that \"aureole image tiny\" prints."
  type        = string
}

variable "replica_region" {
  description = "For disaster recovery: the paired region that gets replicas of the orders and the password."
  default     = ""
}

variable "standby_for_bucket" {
  description = "In that paired region: the bucket of the primary deployment."
  default     = ""
}

locals {
  standby = var.standby_for_bucket != ""
  bucket  = local.standby ? var.standby_for_bucket : aws_s3_bucket.orders[0].id
  role    = local.standby ? "worker-standby" : "worker" # IAM is global
}

output "bucket" {
  value = aws_s3_bucket_notification.orders.bucket
}

# An upload sends an event to the queue.

resource "aws_s3_bucket" "orders" {
  count         = local.standby ? 0 : 1
  bucket_prefix = "orders-"
  force_destroy = true
}

resource "aws_s3_bucket_versioning" "orders" {
  count  = var.replica_region == "" ? 0 : 1
  bucket = local.bucket
  versioning_configuration {
    status = "Enabled"
  }
}

resource "aws_sqs_queue" "orders" {
  name                       = "orders"
  visibility_timeout_seconds = 60
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow", Principal = { Service = "s3.amazonaws.com" }, Action = "sqs:SendMessage", Resource = "*"
      Condition = { ArnEquals = { "aws:SourceArn" = "arn:aws:s3:::${local.bucket}" } }
    }]
  })
}

resource "aws_s3_bucket_notification" "orders" {
  bucket = local.bucket
  queue {
    queue_arn = aws_sqs_queue.orders.arn
    events    = ["s3:ObjectCreated:*"]
  }
}

# The depth of the queue decides the size of the group.

resource "aws_autoscaling_group" "workers" {
  name                = "workers"
  min_size            = 0
  max_size            = 2
  vpc_zone_identifier = [aws_instance.prices.subnet_id]
  launch_template {
    id = aws_launch_template.worker.id
  }
}

locals {
  rules = {
    busy = { comparison = "GreaterThanThreshold", minutes = 1, change = 1 }
    idle = { comparison = "LessThanOrEqualToThreshold", minutes = 5, change = -1 }
  }
}

resource "aws_autoscaling_policy" "workers" {
  for_each               = local.rules
  name                   = each.key
  autoscaling_group_name = aws_autoscaling_group.workers.name
  adjustment_type        = "ChangeInCapacity"
  scaling_adjustment     = each.value.change
}

resource "aws_cloudwatch_metric_alarm" "orders" {
  for_each            = local.rules
  alarm_name          = "orders-${each.key}"
  namespace           = "AWS/SQS"
  metric_name         = "ApproximateNumberOfMessagesVisible"
  dimensions          = { QueueName = aws_sqs_queue.orders.name }
  statistic           = "Maximum"
  period              = 60
  evaluation_periods  = each.value.minutes
  comparison_operator = each.value.comparison
  threshold           = 0
  alarm_actions       = [aws_autoscaling_policy.workers[each.key].arn]
}

# A worker has no keys of its own. Its role lets it take messages, read one secret, and write to one log group.

resource "aws_launch_template" "worker" {
  name          = "worker"
  image_id      = var.image
  instance_type = "t2.nano"
  iam_instance_profile {
    arn = aws_iam_instance_profile.worker.arn
  }
  user_data = base64encode(templatefile("${path.module}/worker.sh", {
    queue   = aws_sqs_queue.orders.url
    secret  = local.secret
    service = aws_route53_record.prices.fqdn
    group   = aws_cloudwatch_log_group.workers.name
  }))
}

resource "aws_iam_role" "worker" {
  name = local.role
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ec2.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
}

resource "aws_iam_role_policy" "worker" {
  role = aws_iam_role.worker.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Action = ["sqs:ReceiveMessage", "sqs:DeleteMessage"], Resource = aws_sqs_queue.orders.arn },
      { Effect = "Allow", Action = "secretsmanager:GetSecretValue", Resource = local.secret },
      {
        Effect   = "Allow", Action = ["logs:CreateLogStream", "logs:PutLogEvents"]
        Resource = "${aws_cloudwatch_log_group.workers.arn}:*"
      },
    ]
  })
}

resource "aws_iam_instance_profile" "worker" {
  name = local.role
  role = aws_iam_role_policy.worker.role
}

resource "aws_cloudwatch_log_group" "workers" {
  name              = "workers"
  retention_in_days = 7
}
