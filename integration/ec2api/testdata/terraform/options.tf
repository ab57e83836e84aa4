# The options of an instance that have actions of their own, and the account's defaults for them.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {}
variable "image" {}
variable "changed" { default = false }
variable "threads" { default = 1 }

provider "aws" {
  endpoints {
    ec2 = var.endpoint
    sts = var.endpoint
  }
}

resource "aws_ec2_instance_metadata_defaults" "it" {
  http_tokens                 = "required"
  http_put_response_hop_limit = var.changed ? -1 : 3
}

resource "aws_instance" "it" {
  ami           = var.image
  instance_type = "m5.xlarge"
  depends_on    = [aws_ec2_instance_metadata_defaults.it]

  cpu_options {
    core_count       = 1
    threads_per_core = var.threads
  }
  maintenance_options { auto_recovery = var.changed ? "disabled" : "default" }
  private_dns_name_options { enable_resource_name_dns_a_record = var.changed }
}

output "hops" { value = aws_instance.it.metadata_options[0].http_put_response_hop_limit }
