cd examples/cdk
ln -s "$CACHE/cdk/node_modules" .
PATH=$PWD/node_modules/.bin:$CACHE/js/node_modules/.bin:$PATH
cdk synth --quiet --context size=1
cdk --app cdk.out bootstrap --template bootstrap.yaml

# This user has no rights but those of the template's roles.
aws iam create-user --user-name ann
aws iam put-user-policy --user-name ann --policy-name cdk --policy-document \
	'{"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": "arn:aws:iam::*:role/cdk-*"}}'
read -r key secret < <(aws iam create-access-key --user-name ann --query 'AccessKey.[AccessKeyId,SecretAccessKey]')
as_ann() { AWS_ACCESS_KEY_ID=$key AWS_SECRET_ACCESS_KEY=$secret cdk --app cdk.out "$@"; }
deploy() { as_ann deploy --require-approval never --parameters Image="$image" --parameters Release="$1"; }
roll
as_ann diff --fail

aws s3 cp app.js "s3://$(output Bucket)/"
queue=$(output Queue)
for _ in 1 2 3 4 5 6; do
	if aws sqs receive-message --endpoint-url "$AWS_ENDPOINT_URL" --queue-url "$queue" --wait-time-seconds 20 | grep app.js >notified; then break; fi
done
[ -s notified ]
as_ann destroy --force
nothing_left
