# Spot Instances in each of their forms, and an interface that is attached to a running instance.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {}
variable "image" {}
variable "capacity" { default = 1 }

provider "aws" {
  endpoints {
    ec2 = var.endpoint
    sts = var.endpoint
  }
}

data "aws_caller_identity" "it" {}

resource "aws_instance" "it" {
  ami           = var.image
  instance_type = "t3.nano"

  instance_market_options {
    market_type = "spot"
    spot_options { max_price = "0.01" }
  }
}

resource "aws_network_interface" "it" { subnet_id = aws_instance.it.subnet_id }

resource "aws_network_interface_attachment" "it" {
  instance_id          = aws_instance.it.id
  network_interface_id = aws_network_interface.it.id
  device_index         = 1
}

resource "aws_spot_instance_request" "it" {
  ami                  = var.image
  instance_type        = "t3.nano"
  wait_for_fulfillment = true
  tags                 = { Capacity = var.capacity }
}

resource "aws_launch_template" "it" {
  image_id      = var.image
  instance_type = "t3.nano"
}

resource "aws_ec2_fleet" "it" {
  terminate_instances = true
  tags                = { Name = "web" }

  launch_template_config {
    launch_template_specification {
      launch_template_id = aws_launch_template.it.id
      version            = "1"
    }
    override { instance_type = "t3.micro" }
  }
  spot_options {}
  target_capacity_specification {
    default_target_capacity_type = "spot"
    total_target_capacity        = var.capacity
  }
}

resource "aws_spot_fleet_request" "it" {
  iam_fleet_role                = "arn:aws:iam::${data.aws_caller_identity.it.account_id}:role/fleet"
  target_capacity               = var.capacity
  terminate_instances_on_delete = true
  wait_for_fulfillment          = true
  tags                          = { Name = "batch" }

  launch_specification {
    ami           = var.image
    instance_type = "t3.nano"
    user_data     = "#!/bin/sh"
    tags          = { Name = "batch" }
  }
}
