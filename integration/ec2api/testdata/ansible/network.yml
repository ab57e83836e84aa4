- hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    vpc_id: "{{ vpc.vpc.id }}"
  tasks:
    - tags: [make, end] # the deletions need the ids
      block:
        - amazon.aws.ec2_vpc_net: {name: lab, cidr_block: 10.20.0.0/16, ipv6_cidr: true}
          register: vpc
        - amazon.aws.ec2_vpc_net: {name: peer, cidr_block: 10.21.0.0/16}
          register: peer
        - amazon.aws.ec2_vpc_igw: {vpc_id: "{{ vpc_id }}"}
        - amazon.aws.ec2_vpc_egress_igw: {vpc_id: "{{ vpc_id }}"}
          register: egress
        - amazon.aws.ec2_vpc_subnet:
            vpc_id: "{{ vpc_id }}"
            cidr: 10.20.1.0/24
            ipv6_cidr: "{{ vpc.vpc.ipv6_cidr_block_association_set[0].ipv6_cidr_block | replace('/56', '/64') }}"
            assign_instances_ipv6: true
          register: subnet
        - amazon.aws.ec2_vpc_nat_gateway: {subnet_id: "{{ subnet.subnet.id }}", if_exist_do_not_create: true, wait: true}
          register: nat
        - amazon.aws.ec2_vpc_peering: {vpc_id: "{{ vpc_id }}", peer_vpc_id: "{{ peer.vpc.id }}", tags: {Name: lab}}
          register: peering
        - amazon.aws.ec2_vpc_peering: {peering_id: "{{ peering.peering_id }}", state: accept}
        - amazon.aws.ec2_vpc_route_table:
            vpc_id: "{{ vpc_id }}"
            tags: {Name: private}
            routes:
              - {dest: 0.0.0.0/0, nat_gateway_id: "{{ nat.nat_gateway_id }}"}
              - {dest: "::/0", gateway_id: "{{ egress.gateway_id }}"}
              - {dest: 10.21.0.0/16, vpc_peering_connection_id: "{{ peering.peering_id }}"}
          register: table
        - amazon.aws.ec2_vpc_endpoint:
            vpc_id: "{{ vpc_id }}"
            service: com.amazonaws.us-east-1.s3
            route_table_ids: ["{{ table.route_table.id }}"]
          register: endpoint
        - amazon.aws.ec2_security_group:
            name: lab
            description: lab
            vpc_id: "{{ vpc_id }}"
            rules: [{proto: tcp, ports: [22], cidr_ipv6: "::/0"}]
            rules_egress: [{proto: tcp, ports: [443], ip_prefix: pl-63a5400a}]

    - tags: end
      block:
        - amazon.aws.ec2_security_group: {name: lab, vpc_id: "{{ vpc_id }}", state: absent}
        - amazon.aws.ec2_vpc_endpoint: {vpc_endpoint_id: "{{ endpoint.result.vpc_endpoint_id }}", state: absent}
        - amazon.aws.ec2_vpc_route_table: {vpc_id: "{{ vpc_id }}", tags: {Name: private}, state: absent}
        - amazon.aws.ec2_vpc_peering: {peering_id: "{{ peering.peering_id }}", state: absent}
        - amazon.aws.ec2_vpc_nat_gateway: {nat_gateway_id: "{{ nat.nat_gateway_id }}", release_eip: true, wait: true, state: absent}
        - amazon.aws.ec2_vpc_subnet: {vpc_id: "{{ vpc_id }}", cidr: 10.20.1.0/24, state: absent}
        - amazon.aws.ec2_vpc_egress_igw: {vpc_id: "{{ vpc_id }}", state: absent}
        - amazon.aws.ec2_vpc_igw: {vpc_id: "{{ vpc_id }}", state: absent}
        - amazon.aws.ec2_vpc_net: {vpc_id: "{{ item }}", state: absent}
          loop: ["{{ vpc_id }}", "{{ peer.vpc.id }}"]
