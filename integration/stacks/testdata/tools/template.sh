deploy() {
	aws cloudformation deploy --stack-name web --template-file examples/stack/web.yaml --capabilities CAPABILITY_IAM \
		--no-fail-on-empty-changeset --parameter-overrides Image="$image" Release="$1" Size=1
}
roll
deploy 2 | grep 'No changes to deploy'
aws cloudformation delete-stack --stack-name web
aws cloudformation wait stack-delete-complete --stack-name web
nothing_left
