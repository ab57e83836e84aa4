variable "changed" { default = false }

resource "aws_ssm_parameter" "plain" {
  name        = "/app/url"
  type        = "String"
  value       = var.changed ? "second" : "first"
  description = "where the app is"
  tags        = { team = var.changed ? "green" : "blue" }
}

resource "aws_ssm_parameter" "secret" {
  name  = "password"
  type  = "SecureString"
  value = "hunter2"
  tier  = var.changed ? "Advanced" : "Standard"
}

data "aws_ssm_parameters_by_path" "app" {
  path       = "/app"
  depends_on = [aws_ssm_parameter.plain]
}

data "aws_resourcegroupstaggingapi_resources" "tagged" {
  tag_filter { key = "team" }
  depends_on = [aws_ssm_parameter.plain]
  lifecycle {
    postcondition {
      condition     = length(self.resource_tag_mapping_list) == 1
      error_message = "The tagged parameter was not found."
    }
  }
}
