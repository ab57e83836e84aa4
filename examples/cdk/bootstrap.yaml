# cdk bootstrap --template bootstrap.yaml
#
# The bucket and the roles that the CDK expects. Unlike the CDK's own template, this one has no repository of ECR,
# trusts no other account, and does not insist on TLS. Options of "cdk bootstrap" without a parameter here are refused.
Description: What the CDK needs to deploy to Aureole

Parameters:
  Qualifier: {Type: String, Default: hnb659fds, AllowedPattern: "[a-z0-9-]{1,10}"}
  CloudFormationExecutionPolicies:
    Type: CommaDelimitedList
    Default: ""
    Description: The rights of the stacks. Empty means AdministratorAccess.
  # The CDK sends these unasked.
  FileAssetsBucketKmsKeyId: {Type: String, Default: AWS_MANAGED_KEY, AllowedValues: [AWS_MANAGED_KEY]}
  PublicAccessBlockConfiguration: {Type: String, Default: "true", AllowedValues: ["true"]}

Conditions:
  Unlimited: !Equals ["", !Join ["", !Ref CloudFormationExecutionPolicies]]

Outputs:
  BootstrapVersion: {Value: !GetAtt CdkBootstrapVersion.Value}
  BucketName: {Value: !Ref Assets}
  BucketDomainName: {Value: !GetAtt Assets.RegionalDomainName}

Resources:
  CdkBootstrapVersion:
    Type: AWS::SSM::Parameter
    Properties: {Name: !Sub "/cdk-bootstrap/${Qualifier}/version", Type: String, Value: "34"}

  Assets:
    Type: AWS::S3::Bucket
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      BucketName: !Sub cdk-${Qualifier}-assets-${AWS::AccountId}-${AWS::Region}

  ExecutionRole:
    Type: AWS::IAM::Role
    Properties:
      RoleName: !Sub cdk-${Qualifier}-cfn-exec-role-${AWS::AccountId}-${AWS::Region}
      AssumeRolePolicyDocument:
        Statement: [{Effect: Allow, Action: "sts:AssumeRole", Principal: {Service: cloudformation.amazonaws.com}}]
      ManagedPolicyArns: !If [Unlimited, ["arn:aws:iam::aws:policy/AdministratorAccess"], !Ref CloudFormationExecutionPolicies]

  DeployRole:
    Type: AWS::IAM::Role
    Properties:
      RoleName: !Sub cdk-${Qualifier}-deploy-role-${AWS::AccountId}-${AWS::Region}
      AssumeRolePolicyDocument:
        Statement: [{Effect: Allow, Action: ["sts:AssumeRole", "sts:TagSession"], Principal: {AWS: !Ref "AWS::AccountId"}}]
      Policies:
        - PolicyName: deploy
          PolicyDocument:
            Statement:
              - {Effect: Allow, Action: "cloudformation:*", Resource: "*"}
              - {Effect: Allow, Action: "iam:PassRole", Resource: !GetAtt ExecutionRole.Arn}
              - {Effect: Allow, Action: ["s3:Get*", "s3:List*"], Resource: [!GetAtt Assets.Arn, !Sub "${Assets.Arn}/*"]}
              - Effect: Allow
                Action: ["ssm:GetParameter", "ssm:GetParameters"]
                Resource: !Sub arn:aws:ssm:${AWS::Region}:${AWS::AccountId}:parameter${CdkBootstrapVersion}

  PublishingRole:
    Type: AWS::IAM::Role
    Properties:
      RoleName: !Sub cdk-${Qualifier}-file-publishing-role-${AWS::AccountId}-${AWS::Region}
      AssumeRolePolicyDocument:
        Statement: [{Effect: Allow, Action: ["sts:AssumeRole", "sts:TagSession"], Principal: {AWS: !Ref "AWS::AccountId"}}]
      Policies:
        - PolicyName: publish
          PolicyDocument:
            Statement:
              - Effect: Allow
                Action: ["s3:Get*", "s3:List*", "s3:PutObject", "s3:AbortMultipartUpload"]
                Resource: [!GetAtt Assets.Arn, !Sub "${Assets.Arn}/*"]

  LookupRole:
    Type: AWS::IAM::Role
    Properties:
      RoleName: !Sub cdk-${Qualifier}-lookup-role-${AWS::AccountId}-${AWS::Region}
      AssumeRolePolicyDocument:
        Statement: [{Effect: Allow, Action: ["sts:AssumeRole", "sts:TagSession"], Principal: {AWS: !Ref "AWS::AccountId"}}]
      ManagedPolicyArns: ["arn:aws:iam::aws:policy/ReadOnlyAccess"]
      Policies:
        - PolicyName: no-secrets
          PolicyDocument:
            Statement: [{Effect: Deny, Action: "kms:Decrypt", Resource: "*"}]
