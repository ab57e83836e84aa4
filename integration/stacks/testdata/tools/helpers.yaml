Parameters:
  Image: {Type: String}
  Python: {Type: String}
  Stolen: {Type: String, Default: ""}
Conditions:
  HasStolen: !Not [!Equals [!Ref Stolen, ""]]
Outputs:
  Data: {Value: !GetAtt Wait.Data}
Resources:
  Handle: {Type: "AWS::CloudFormation::WaitConditionHandle"}
  Wait:
    Type: AWS::CloudFormation::WaitCondition
    DependsOn: Server
    Properties: {Handle: !Ref Handle, Count: 4, Timeout: 1}
  Server:
    Type: AWS::EC2::Instance
    CreationPolicy: {ResourceSignal: {Timeout: PT20M}}
    Metadata:
      AWS::CloudFormation::Init:
        config:
          files:
            /etc/greeting: {content: !Sub "hello from ${AWS::StackName}", mode: 000644}
          commands:
            shout: {command: tr a-z A-Z </etc/greeting >/etc/shouted}
    Properties:
      ImageId: !Ref Image
      InstanceType: t2.nano
      UserData:
        Fn::Base64: !Sub |
          #!/bin/sh -e
          cp /opt/aws/bin/cfn-signal /bin/tiny-signal
          trap '[ $? = 0 ] || tiny-signal -e 1 --stack web --resource Server' EXIT
          tiny-signal --id=tiny -d "$(printf 'a "b"\n\\c')" '${Handle}'
          document=$(imds dynamic/instance-identity/document | base64 | tr -d '\n')
          own="CFN_V1 $document:$(imds dynamic/instance-identity/signature | tr -d '\n')"
          try() {
            wget -S -O /dev/null --header "Authorization: $1" "http://169.254.169.200/?Version=2010-05-15&Action=$2" 2>&1 |
              awk '$1 == "HTTP/1.1" { print $2 }'
          }
          read="DescribeStackResource&LogicalResourceId=Server&StackName"
          tiny-signal -i statuses '${Handle}' -d "$(echo $(try "$own" $read=web; try "$own" $read=other
            try "$own" 'DeleteStack&StackName=web'; try "CFN_V1 $document:AAAA" $read=web))"
          tiny-signal -i stolen -d "$own" '${Handle}'

          mkdir /opt/py
          mount -t tmpfs python /opt/py
          wget -q -O - '${Python}' | tar -x -C /
          sh /opt/py/bin/wrap-helpers.sh /opt/py/bin
          /opt/aws/bin/cfn-init -v --stack ${AWS::StackId} --resource Server --region ${AWS::Region}
          /opt/aws/bin/cfn-signal -i aws -d "$(cat /etc/shouted)" '${Handle}'
          /opt/aws/bin/cfn-signal -e 0 --stack web --resource Server --region ${AWS::Region}
  Thief:
    Type: AWS::EC2::Instance
    Condition: HasStolen
    CreationPolicy: {ResourceSignal: {Timeout: PT20M}}
    Properties:
      ImageId: !Ref Image
      InstanceType: t2.nano
      UserData:
        Fn::Base64: !Sub |
          #!/bin/sh
          wget -O /dev/null --header 'Authorization: ${Stolen}' 2>&1 \
            'http://169.254.169.200/?Version=2010-05-15&Action=DescribeStackResource&LogicalResourceId=Server&StackName=web' | grep ' 403 '
          cfn-signal -e $? --stack web --resource Thief
