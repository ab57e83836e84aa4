# An instance by a launch template, whose image a public parameter names.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {}
variable "type" { default = "t3.nano" }

provider "aws" {
  endpoints {
    ec2 = var.endpoint
    ssm = var.endpoint
    sts = var.endpoint
  }
}

data "aws_ssm_parameter" "image" {
  name = "/aws/service/debian/release/12/latest/amd64"
}

resource "aws_launch_template" "empty" {}

resource "aws_launch_template" "it" {
  name_prefix            = "web"
  image_id               = data.aws_ssm_parameter.image.insecure_value
  instance_type          = var.type
  update_default_version = true
  tags                   = { Name = "web" }

  block_device_mappings {
    device_name = "/dev/sdf"
    ebs { volume_size = 2 }
  }
  metadata_options { http_tokens = "required" }
  network_interfaces { associate_public_ip_address = true }
}

resource "aws_instance" "it" {
  launch_template {
    id      = aws_launch_template.it.id
    version = aws_launch_template.it.latest_version
  }
}

resource "aws_ec2_fleet" "it" {
  type                = "instant"
  terminate_instances = true
  tags                = { Name = "web" }

  launch_template_config {
    launch_template_specification {
      launch_template_id = aws_launch_template.it.id
      version            = "1"
    }
  }
  target_capacity_specification {
    default_target_capacity_type = "on-demand"
    total_target_capacity        = 2
  }
}

output "type" { value = aws_instance.it.instance_type }
