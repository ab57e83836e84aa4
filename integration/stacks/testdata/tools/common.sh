# Starts a server on a simulated host, at a real host name. The scripts beside this one run after it, in a directory
# with a copy of examples. tools_test.go sets AUREOLE, CACHE, HYPERVISOR, QUICK_BOOT and TOOLS.
set -eEu -o pipefail
aws() { "$CACHE/py/bin/aws" --output text "$@"; }
events() {
	aws cloudformation describe-stack-events --stack-name web \
		--query 'StackEvents[?ResourceStatusReason].[Timestamp,LogicalResourceId,ResourceStatus,ResourceStatusReason]' |
		grep -v 'creation Initiated' | tac
}
output() { aws cloudformation describe-stacks --stack-name web --query "Stacks[0].Outputs[?OutputKey=='$1'].OutputValue"; }
explain() {
	events
	for id in $(aws ec2 describe-instances --query 'Reservations[].Instances[].InstanceId'); do
		aws ec2 get-console-output --instance-id "$id" | tail -n 30
	done
}
trap 'echo "failed: $BASH_COMMAND" >&2; trap - ERR; explain || true' ERR

"$AUREOLE" serve --hypervisor "$HYPERVISOR" --domain cloud.example.org >server.log 2>&1 &
until curl -fs -o /dev/null http://127.0.0.1:9001/readyz; do kill -0 $!; sleep 0.5; done
eval "$("$AUREOLE" env | grep '^export')"
account=$(aws sts get-caller-identity --query Account)
echo 127.0.0.1 cloud.example.org "cdk-hnb659fds-assets-$account-$AWS_REGION.cloud.example.org" >>/etc/hosts
export AWS_ENDPOINT_URL=http://cloud.example.org:9000
if [ "$HYPERVISOR" = libvirt ]; then
	image=$("$AUREOLE" image tiny --dir "$CACHE/tiny" --cmdline "$QUICK_BOOT")
else
	image=$(aws ec2 describe-images --query 'Images[0].ImageId')
fi

# roll deploys three releases by the function deploy, while a client requests the page without retries.
roll() {
	deploy 1
	url=$(output Url)
	until [ -e stop ]; do curl -fsS -m 60 "$url" 2>&1 || true; sleep 0.2; done >pages &
	deploy 2
	if deploy broken; then false; fi
	touch stop
	wait $!
	events | tee events
	sort pages | uniq -c
	grep -q 'Received 1 FAILURE signal' events
	[ "$(aws cloudformation describe-stacks --stack-name web --query 'Stacks[0].StackStatus')" = UPDATE_ROLLBACK_COMPLETE ]
	[ "$(sort -u pages | cut -c1-9 | xargs)" = "release 1 release 2" ]
	tail -n 1 pages | grep 'release 2'
}

nothing_left() { [ "$(aws ec2 describe-vpcs --query 'length(Vpcs[?!IsDefault])')" = 0 ]; }
