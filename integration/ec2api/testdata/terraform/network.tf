# A dual-stack VPC with public and private subnets, every kind of route, a peered VPC, and flow logs.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {}
variable "image" {}
variable "changed" { default = false }

provider "aws" {
  s3_use_path_style = true
  endpoints {
    ec2       = var.endpoint
    s3        = var.endpoint
    s3control = replace(var.endpoint, "127.0.0.1", "localhost")
    sts       = var.endpoint
  }
  default_tags { tags = { Changed = var.changed } }
}

resource "aws_vpc" "it" {
  cidr_block                       = "10.30.0.0/16"
  assign_generated_ipv6_cidr_block = true
  enable_dns_hostnames             = true
}
resource "aws_vpc_dhcp_options" "it" {
  domain_name_servers               = ["10.30.0.53", "AmazonProvidedDNS"]
  ntp_servers                       = ["10.30.0.123"]
  ipv6_address_preferred_lease_time = 1440
}
resource "aws_vpc_dhcp_options_association" "it" {
  vpc_id          = aws_vpc.it.id
  dhcp_options_id = aws_vpc_dhcp_options.it.id
}
resource "aws_subnet" "it" {
  for_each        = { public = 0, private = 1 }
  vpc_id          = aws_vpc.it.id
  cidr_block      = cidrsubnet(aws_vpc.it.cidr_block, 8, each.value)
  ipv6_cidr_block = cidrsubnet(aws_vpc.it.ipv6_cidr_block, 8, each.value)

  assign_ipv6_address_on_creation                = true
  enable_resource_name_dns_aaaa_record_on_launch = true
}
resource "aws_ec2_subnet_cidr_reservation" "it" {
  subnet_id        = aws_subnet.it["private"].id
  cidr_block       = "10.30.1.64/26"
  reservation_type = "prefix"
}

resource "aws_internet_gateway" "it" { vpc_id = aws_vpc.it.id }
resource "aws_egress_only_internet_gateway" "it" { vpc_id = aws_vpc.it.id }
resource "aws_eip" "it" { count = 2 }
resource "aws_nat_gateway" "public" {
  subnet_id                = aws_subnet.it["public"].id
  allocation_id            = aws_eip.it[0].id
  secondary_allocation_ids = var.changed ? [aws_eip.it[1].id] : []
  depends_on               = [aws_internet_gateway.it]
}
resource "aws_nat_gateway" "private" {
  subnet_id                          = aws_subnet.it["private"].id
  connectivity_type                  = "private"
  secondary_private_ip_address_count = 2
}

resource "aws_vpc" "peer" {
  cidr_block                       = "10.31.0.0/16"
  assign_generated_ipv6_cidr_block = !var.changed
}
resource "aws_vpc_peering_connection" "it" {
  vpc_id      = aws_vpc.it.id
  peer_vpc_id = aws_vpc.peer.id
  auto_accept = true
  requester { allow_remote_vpc_dns_resolution = var.changed }
}
resource "aws_ec2_managed_prefix_list" "it" {
  name           = "offices"
  address_family = "IPv4"
  max_entries    = var.changed ? 4 : 2
  entry { cidr = var.changed ? "192.0.2.0/24" : "198.51.100.0/24" }
}

resource "aws_route_table" "public" {
  vpc_id = aws_vpc.it.id
  route {
    cidr_block = "0.0.0.0/0"
    gateway_id = aws_internet_gateway.it.id
  }
  route {
    ipv6_cidr_block = "::/0"
    gateway_id      = aws_internet_gateway.it.id
  }
}
resource "aws_route_table" "private" {
  vpc_id = aws_vpc.it.id
  route {
    cidr_block     = "0.0.0.0/0"
    nat_gateway_id = aws_nat_gateway.public.id
  }
  route {
    ipv6_cidr_block        = "::/0"
    egress_only_gateway_id = aws_egress_only_internet_gateway.it.id
  }
  route {
    cidr_block                = aws_vpc.peer.cidr_block
    vpc_peering_connection_id = aws_vpc_peering_connection.it.id
  }
}
resource "aws_route" "offices" {
  route_table_id             = aws_vpc.it.main_route_table_id
  destination_prefix_list_id = aws_ec2_managed_prefix_list.it.id
  network_interface_id       = var.changed ? aws_instance.it.primary_network_interface_id : aws_network_interface.it.id
}
resource "aws_route_table_association" "it" {
  for_each       = { public = aws_route_table.public.id, private = aws_route_table.private.id }
  subnet_id      = aws_subnet.it[each.key].id
  route_table_id = each.value
}

data "aws_vpc_endpoint_service" "s3" {
  service      = "s3"
  service_type = "Gateway"
}
resource "aws_vpc_endpoint" "s3" {
  vpc_id          = aws_vpc.it.id
  service_name    = data.aws_vpc_endpoint_service.s3.service_name
  route_table_ids = [var.changed ? aws_route_table.public.id : aws_route_table.private.id]
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = "*", Action = var.changed ? "s3:Get*" : "s3:*", Resource = "*" }]
  })
}

resource "aws_security_group" "it" {
  vpc_id     = aws_vpc.it.id
  depends_on = [aws_vpc_peering_connection.it]
  ingress {
    protocol         = "tcp"
    from_port        = 22
    to_port          = 22
    ipv6_cidr_blocks = [aws_vpc.it.ipv6_cidr_block]
    prefix_list_ids  = [aws_ec2_managed_prefix_list.it.id]
    security_groups  = [aws_vpc.peer.default_security_group_id]
  }
  egress {
    protocol        = "tcp"
    from_port       = 443
    to_port         = 443
    prefix_list_ids = [aws_vpc_endpoint.s3.prefix_list_id]
  }
}
resource "aws_network_interface" "it" {
  subnet_id          = aws_ec2_subnet_cidr_reservation.it.subnet_id
  ipv6_address_count = var.changed ? 1 : 2
  ipv4_prefix_count  = var.changed ? 2 : 1
  ipv6_prefix_count  = var.changed ? 2 : 1
}
resource "aws_instance" "it" {
  ami                    = var.image
  instance_type          = "t3.nano"
  subnet_id              = aws_subnet.it["private"].id
  vpc_security_group_ids = [aws_security_group.it.id]
  ipv6_address_count     = 2
  source_dest_check      = false
}

resource "aws_s3_bucket" "logs" {
  bucket        = "flow-logs"
  force_destroy = true
}
resource "aws_flow_log" "it" {
  vpc_id               = aws_vpc.it.id
  traffic_type         = "ALL"
  log_destination_type = "s3"
  log_destination      = aws_s3_bucket.logs.arn
}
