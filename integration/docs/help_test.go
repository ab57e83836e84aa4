//go:build docs

package docs

// helpFunctions are shell functions that take their commands from the output of --help.
const helpFunctions = `
# example COMMAND TEXT prints the first example of a command that contains TEXT, with this test's IDs and paths.
example() {
	aureole "$1" --help | grep -E '^  .*aureole ' | grep -F -m 1 -e "$2" |
		sed "s,^ *,,; s,^sudo ,,; s,i-0123456789abcdef0,$id,; s,admin@,root@,; s, /data, ./minio,; s, /root/, ./," |
		sed "s,https://s3.example,$AWS_ENDPOINT_URL," | grep . || echo "false 'no example has $2'"
}
run() { bash -c "$(example "$@")"; }
# run_until COMMAND TEXT CONDITION runs an example with its output in the file "out", and stops it once CONDITION holds.
run_until() {
	: >out
	bash -c "exec $(example "$1" "$2")" >>out &
	until eval "$3"; do kill -0 $!; sleep 0.5; done
	kill $!
	wait $! || true
}
`

// helpPages runs the --help examples that need fixed ports, guests or other tools. TestHelpExamplesRun in cmd/aureole
// runs the others.
func helpPages() []page {
	return []page{{name: "help/servers", kind: "no server", script: helpFunctions + `
ready='aureole status >/dev/null 2>&1'
for text in 'S3 and IAM' --tls-self-signed '--hypervisor libvirt'; do run_until serve "$text" "$ready"; done
MINIO_ROOT_USER=minioadmin MINIO_ROOT_PASSWORD=a-long-password run_until server /data "$ready --data minio"

run exec 'aws s3 mb' | grep my-bucket
printf 'import os\ndef test_endpoint(): assert os.environ["AWS_ENDPOINT_URL"]\n' >test_endpoint.py
rm -r examples
run exec pytest
`}, {name: "help/clients", kind: "guests", script: helpFunctions + `
env -u AWS_ACCESS_KEY_ID fish -c "$(example env fish)"$'\n''echo $AWS_ACCESS_KEY_ID' | grep -x "$AWS_ACCESS_KEY_ID"

run_until trace --errors 'aws s3 ls s3://missing 2>/dev/null; grep NoSuchBucket out'
aws s3 mb s3://photos
slow_upload() {
	{ sleep 1; echo; } | curl -sS -T - -H Transfer-Encoding: -H 'Content-Length: 1' --aws-sigv4 aws:amz:us-east-1:s3 \
		-H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
		"$AWS_ENDPOINT_URL/photos/slow"
}
run_until trace --min-duration 'slow_upload; grep PutObject out'

# The backup goes to a second server.
echo a-long-test-passphrase >passphrase
env -u AUREOLE_DATA aureole exec -- bash -ec "$(declare -f example run)
	aws s3 mb s3://bucket
	AUREOLE_DATA=$AUREOLE_DATA run backup s3://bucket"

aws ec2 create-key-pair --key-name key --query KeyMaterial --output text >key.pem
chmod 600 key.pem
image=$(aws ec2 describe-images --filters 'Name=name,Values=aureole-tiny-*' --query 'Images[0].ImageId' --output text)
id=$(aws ec2 run-instances --image-id "$image" --instance-type t3.nano --key-name key \
	--query 'Instances[0].InstanceId' --output text)
run ssh uname | grep Linux
echo whoami | run ssh 'a shell' | grep ec2-user
echo whoami | run ssh key.pem | grep root
ssh -o "$(example tunnel ProxyCommand)" -o StrictHostKeyChecking=accept-new -i key.pem "root@$id" true
aureole ssh "root@$id" -- 'mkdir /tmp/www && echo forwarded >/tmp/www/index.html && httpd -h /tmp/www'
run_until ssh 8080 'curl -s localhost:8080 | grep forwarded'
`}}
}
