#!/bin/sh
# Launches a real guest that fetches a page from S3 with its role and serves it, and prints the page:
#
#   sudo aureole exec --hypervisor libvirt -- ./run.sh
#
# It needs libvirt, the AWS CLI and curl. "aureole exec" removes the guest and everything else afterwards.
set -eu
cd "$(dirname "$0")"
aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" --output text "$@"; }

aws s3 mb s3://web-server >/dev/null
echo '<h1>Hello from Aureole</h1>' | aws s3 cp - s3://web-server/index.html

aws iam create-role --role-name web-server --assume-role-policy-document '{"Version": "2012-10-17", "Statement":
  {"Effect": "Allow", "Principal": {"Service": "ec2.amazonaws.com"}, "Action": "sts:AssumeRole"}}' >/dev/null
aws iam put-role-policy --role-name web-server --policy-name read --policy-document '{"Version": "2012-10-17", "Statement":
  {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::web-server/*"}}'
aws iam create-instance-profile --instance-profile-name web-server >/dev/null
aws iam add-role-to-instance-profile --instance-profile-name web-server --role-name web-server

group=$(aws ec2 create-security-group --group-name web-server --description HTTP --query GroupId)
aws ec2 authorize-security-group-ingress --group-id "$group" --protocol tcp --port 80 --cidr 0.0.0.0/0 >/dev/null

image=$(aws ec2 describe-images --filters 'Name=name,Values=aureole-tiny-*' --query 'Images[0].ImageId')
instance=$(aws ec2 run-instances --image-id "$image" --instance-type t3.nano --security-group-ids "$group" \
	--iam-instance-profile Name=web-server --user-data file://user-data.sh --query 'Instances[0].InstanceId')
address=$(aws ec2 describe-instances --instance-ids "$instance" --query 'Reservations[0].Instances[0].PublicIpAddress')
echo "$instance boots; its page will be at http://$address/"

get() { curl --silent --fail --noproxy '*' --max-time 5 "$@"; }
if ! get --retry 150 --retry-delay 2 --retry-max-time 300 --retry-all-errors "http://$address/"; then
	echo "no page after five minutes; the console of the guest:" >&2
	aws ec2 get-console-output --instance-id "$instance" --latest --query Output >&2
	exit 1
fi
echo "served by $(get "http://$address/instance-id")"
