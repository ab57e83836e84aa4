#!/bin/sh
# Backs up a directory with restic, as a user who may use only one bucket. Then restores it and compares:
#
#   aureole exec -- ./backup.sh [DIRECTORY]
#
# It needs restic and the AWS CLI.
set -eu
source=$(cd "${1:-$(dirname "$0")}" && pwd)
bucket=restic-backups
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" "$@"; }

# As the administrator: the bucket, and a user for it.
aws s3 mb "s3://$bucket"
aws iam create-user --user-name restic --query User.Arn --output text
aws iam put-user-policy --user-name restic --policy-name backups --policy-document '{
  "Version": "2012-10-17",
  "Statement": [
    {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetBucketLocation"], "Resource": "arn:aws:s3:::'$bucket'"},
    {"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"], "Resource": "arn:aws:s3:::'$bucket'/*"}
  ]
}'
keys=$(aws iam create-access-key --user-name restic --query 'AccessKey.[AccessKeyId,SecretAccessKey]' --output text)

# From here on as that user.
AWS_ACCESS_KEY_ID=$(echo "$keys" | cut -f1)
AWS_SECRET_ACCESS_KEY=$(echo "$keys" | cut -f2)
export RESTIC_REPOSITORY="s3:$AWS_ENDPOINT_URL/$bucket" RESTIC_PASSWORD=only-an-example RESTIC_CACHE_DIR="$work/cache"

restic init
(cd "$source" && restic backup .)
restic check --read-data
restic restore latest --target "$work/restored"
diff -r --no-dereference "$source" "$work/restored"
echo "The restored files equal the originals."

aws s3 mb s3://another-bucket 2>&1 | grep AccessDenied
echo "The user cannot create another bucket."
