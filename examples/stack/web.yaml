Description: Web servers behind a load balancer. docs/how-to/stacks.md deploys this template.

Parameters:
  Image:
    Type: AWS::EC2::Image::Id
    Description: The ID that "aureole image tiny" prints.
  Release:
    Type: String
    Default: 1
    AllowedPattern: '[\w.-]+'
    Description: Shown on the page. A change replaces all instances. The release "broken" fails to start.
  Size: {Type: Number, Default: 2, MinValue: 1, MaxValue: 9}

Outputs:
  Url: {Value: !Sub "http://${Balancer.DNSName}/"}

Resources:
  Vpc:
    Type: AWS::EC2::VPC
    Properties: {CidrBlock: 10.0.0.0/16}
  Gateway:
    Type: AWS::EC2::InternetGateway
  Attachment:
    Type: AWS::EC2::VPCGatewayAttachment
    Properties: {VpcId: !Ref Vpc, InternetGatewayId: !Ref Gateway}
  Routes:
    Type: AWS::EC2::RouteTable
    Properties: {VpcId: !Ref Vpc}
  DefaultRoute:
    Type: AWS::EC2::Route
    DependsOn: Attachment
    Properties: {RouteTableId: !Ref Routes, DestinationCidrBlock: 0.0.0.0/0, GatewayId: !Ref Gateway}
  SubnetA:
    Type: AWS::EC2::Subnet
    Properties: {VpcId: !Ref Vpc, CidrBlock: 10.0.0.0/24, AvailabilityZone: !Select [0, !GetAZs ""], MapPublicIpOnLaunch: true}
  SubnetB:
    Type: AWS::EC2::Subnet
    Properties: {VpcId: !Ref Vpc, CidrBlock: 10.0.1.0/24, AvailabilityZone: !Select [1, !GetAZs ""], MapPublicIpOnLaunch: true}
  RoutesOfA:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Properties: {SubnetId: !Ref SubnetA, RouteTableId: !Ref Routes}
  RoutesOfB:
    Type: AWS::EC2::SubnetRouteTableAssociation
    Properties: {SubnetId: !Ref SubnetB, RouteTableId: !Ref Routes}

  FromAnywhere:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: The balancer
      VpcId: !Ref Vpc
      SecurityGroupIngress: [{IpProtocol: tcp, FromPort: 80, ToPort: 80, CidrIp: 0.0.0.0/0}]
  Balancer:
    Type: AWS::ElasticLoadBalancingV2::LoadBalancer
    DependsOn: [DefaultRoute, RoutesOfA, RoutesOfB]
    Properties: {Subnets: [!Ref SubnetA, !Ref SubnetB], SecurityGroups: [!Ref FromAnywhere]}
  Targets:
    Type: AWS::ElasticLoadBalancingV2::TargetGroup
    Properties:
      VpcId: !Ref Vpc
      Protocol: HTTP
      Port: 80
      HealthCheckIntervalSeconds: 5
      HealthCheckTimeoutSeconds: 4
      HealthyThresholdCount: 2
      UnhealthyThresholdCount: 5
      TargetGroupAttributes: [{Key: deregistration_delay.timeout_seconds, Value: 10}] # longer than any request
  Listener:
    Type: AWS::ElasticLoadBalancingV2::Listener
    Properties:
      LoadBalancerArn: !Ref Balancer
      Protocol: HTTP
      Port: 80
      DefaultActions: [{Type: forward, TargetGroupArn: !Ref Targets}]

  FromBalancer:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: The web servers
      VpcId: !Ref Vpc
      SecurityGroupIngress: [{IpProtocol: tcp, FromPort: 80, ToPort: 80, SourceSecurityGroupId: !Ref FromAnywhere}]
  Role:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Statement: [{Effect: Allow, Action: "sts:AssumeRole", Principal: {Service: ec2.amazonaws.com}}]
      Policies:
        - PolicyName: health
          PolicyDocument:
            Statement: [{Effect: Allow, Action: "elasticloadbalancing:DescribeTargetHealth", Resource: "*"}]
  Profile:
    Type: AWS::IAM::InstanceProfile
    Properties: {Roles: [!Ref Role]}
  Launch:
    Type: AWS::EC2::LaunchTemplate
    Properties:
      LaunchTemplateData:
        ImageId: !Ref Image
        InstanceType: t2.nano
        IamInstanceProfile: {Name: !Ref Profile}
        SecurityGroupIds: [!Ref FromBalancer]
        UserData:
          Fn::Base64: !Sub |
            #!/bin/sh -e
            trap '/opt/aws/bin/cfn-signal -e $? --stack ${AWS::StackName} --resource Group' EXIT
            [ ${Release} != broken ]
            id=$(imds meta-data/instance-id)
            mkdir -p /srv/www
            echo "release ${Release} on $id" >/srv/www/index.html
            httpd -p 80 -h /srv/www
            # The signal ends an old instance, so wait until the balancer sends requests here.
            health="Action=DescribeTargetHealth&Version=2015-12-01&TargetGroupArn=${Targets}&Targets.member.1.Id=$id"
            until sleep 5; aws-call elasticloadbalancing / "$health" | grep -q '>healthy<'; do :; done
  Group:
    Type: AWS::AutoScaling::AutoScalingGroup
    DependsOn: Listener
    CreationPolicy:
      ResourceSignal: {Count: !Ref Size, Timeout: PT10M}
    UpdatePolicy:
      AutoScalingRollingUpdate: {MinInstancesInService: !Ref Size, WaitOnResourceSignals: true, PauseTime: PT10M}
    Properties:
      MinSize: !Ref Size
      MaxSize: 10
      VPCZoneIdentifier: [!Ref SubnetA, !Ref SubnetB]
      TargetGroupARNs: [!Ref Targets]
      LaunchTemplate: {LaunchTemplateId: !Ref Launch, Version: !GetAtt Launch.LatestVersionNumber}
