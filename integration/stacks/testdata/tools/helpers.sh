# Runs AWS's own scripts in a guest without a role. The guest gets their Python, with this machine's C library.
mkdir -p opt/py/bin
python=$CACHE/python2
tar -C "$python" -c --exclude={test,tests,pip,lxml,ensurepip,idlelib,lib2to3,lib-tk,config,setuptools,'*.pyo'} \
	bin/python2.7 lib/python2.7 | tar -C opt/py -x
cp "$python/lib/python2.7/config" opt/py/lib/python2.7 -r
ldd "$python"/bin/python2.7 "$python"/lib/python2.7/lib-dynload/{_ssl,_ctypes,zlib,bz2}.so |
	grep -o '/[^ ]* (' | cut -d' ' -f1 | sort -u | xargs cp -L -n -t opt/py/lib 2>/dev/null || true
cp "$python"/bin/cfn-* examples/stack/wrap-helpers.sh opt/py/bin
sed -i '1s|.*|#!/opt/py/bin/python|' opt/py/bin/cfn-*
printf '#!/bin/sh\nexec /opt/py/lib/ld-linux* --library-path /opt/py/lib /opt/py/bin/python2.7 "$@"\n' >opt/py/bin/python
chmod +x opt/py/bin/python
tar -cf python.tar opt
aws s3 mb s3://files
aws s3 cp --quiet python.tar s3://files/

aws cloudformation create-stack --stack-name other --template-body '{"Resources":{"Server":{"Type":"AWS::SNS::Topic"}}}'
aws cloudformation deploy --stack-name web --template-file "$TOOLS/helpers.yaml" --disable-rollback --parameter-overrides \
	Image="$image" Python="$(aws s3 presign s3://files/python.tar --endpoint-url http://169.254.169.200)"
events
data=$(output Data)
field() { "$CACHE/py/bin/python" -c 'import json, sys; print(json.loads(sys.argv[1])[sys.argv[2]])' "$data" "$1"; }
[ "$(field aws)" = "HELLO FROM WEB" ]
[ "$(field tiny)" = $'a "b"\n\\c' ]
# Its own stack; another stack; another action; a wrong signature.
[ "$(field statuses)" = "200 403 403 403" ]
curl -s -H "Authorization: $(field stolen)" "$AWS_ENDPOINT_URL/?Version=2010-05-15&Action=DescribeStackResource&StackName=web&LogicalResourceId=Server" |
	grep 'only if its own instance'

# Another guest of the same stack has no use for that document either.
aws cloudformation deploy --stack-name web --template-file "$TOOLS/helpers.yaml" --disable-rollback --parameter-overrides \
	Stolen="$(field stolen)"
