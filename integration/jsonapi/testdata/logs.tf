variable "changed" {
  default = false
}

data "aws_vpc" "logged" {
  default = true
}

resource "aws_cloudwatch_log_group" "flows" {
  name              = "flows"
  retention_in_days = var.changed ? 0 : 7
  tags              = var.changed ? { stage = "two" } : { team = "blue" }
}

resource "aws_cloudwatch_log_stream" "notes" {
  name           = "notes"
  log_group_name = aws_cloudwatch_log_group.flows.name
}

resource "aws_cloudwatch_log_metric_filter" "bytes" {
  name           = "bytes"
  log_group_name = aws_cloudwatch_log_group.flows.name
  pattern        = "[..., bytes, start, end, action, status = OK]"
  metric_transformation {
    namespace  = "Flows"
    name       = "Bytes"
    value      = "$bytes"
    dimensions = var.changed ? null : { Action = "$action" }
  }
}

resource "aws_cloudwatch_log_resource_policy" "flows" {
  policy_name = "flows"
  policy_document = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect   = "Allow", Principal = { Service = "delivery.logs.amazonaws.com" }, Action = "logs:PutLogEvents"
      Resource = "${aws_cloudwatch_log_group.flows.arn}:*"
    }]
  })
}

resource "aws_iam_role" "flows" {
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "vpc-flow-logs.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
}

resource "aws_iam_role_policy" "flows" {
  role = aws_iam_role.flows.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect   = "Allow", Action = ["logs:CreateLogStream", "logs:PutLogEvents"]
      Resource = "${aws_cloudwatch_log_group.flows.arn}:*"
    }]
  })
}

resource "aws_flow_log" "flows" {
  vpc_id                   = data.aws_vpc.logged.id
  traffic_type             = "ALL"
  log_destination          = aws_cloudwatch_log_group.flows.arn
  iam_role_arn             = aws_iam_role.flows.arn
  max_aggregation_interval = 60
}
