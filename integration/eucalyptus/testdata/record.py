"""Runs commands.txt with the real euca2ools 3.4.1, and records its requests in requests.jsonl.

Needs Python 2.7 with requestbuilder, lxml and PyYAML, and a new server with --hypervisor test --public-addresses
198.51.100.0/24. In an empty directory:

    aureole env --eucalyptus --dir . && . ./eucarc && python2.7 record.py SOURCE-OF-EUCA2OOLS
"""
import base64, json, os, re, shlex, string, sys, time, urlparse

source, here = sys.argv[1], os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, source)
import requests
import euca2ools.bundle.manifest as manifests
import euca2ools.commands.ec2, euca2ools.commands.iam  # once, instead of in every child

send, encrypt = requests.Session.send, manifests._public_encrypt


def recording_encrypt(plain, certificate):
    encrypted = encrypt(plain, certificate)
    with open("secrets", "a") as secrets:  # a later command may upload the manifest
        print >>secrets, encrypted, "{rsa:%s}" % plain
    return encrypted


def recording_send(session, request, **options):
    if hasattr(request.body, "read"):
        request.body = "".join(iter(lambda: request.body.read(16384), ""))
    response = send(session, request, **options)
    url, body = urlparse.urlparse(request.url), request.body or ""
    r = {"method": request.method, "path": url.path, "status": response.status_code}
    signature = request.headers.get("Authorization", "")
    if signature.startswith("AWS "):
        r.update(signature="s3", query=url.query, acl=request.headers.get("x-amz-acl"))
        if url.path.endswith(".xml"):
            r["text"] = reduce(lambda text, pair: text.replace(*pair), map(str.split, open("secrets")), body)
        else:
            r["data"] = base64.b64encode(body)
    else:
        r["signature"] = signature.split("/")[3] if signature else "v2"
        r["form"] = {k: v for k, v in urlparse.parse_qsl(url.query + "&" + body, True)
                     if not k.startswith(("Signature", "AWSAccessKeyId", "Timestamp"))}
        if signature and os.environ["EC2_ACCESS_KEY"] not in signature:
            r["key"] = re.search(r"Credential=(\w+)", signature).group(1)
        r["response"] = response.content
    with open("log", "a") as log:
        print >>log, json.dumps(r)
    return response


requests.Session.send, manifests._public_encrypt = recording_send, recording_encrypt


def run(words):
    """Returns whether a command succeeded, its output and its requests."""
    open("log", "w").close()
    sys.stdout.flush()
    if os.fork() == 0:
        out = os.open("out", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        os.dup2(out, 1), os.dup2(out, 2)
        if not words[0].startswith("eu"):
            os.execvp(words[0], words)
        sys.argv = words
        execfile(os.path.join(source, "bin", words[0]), {"__name__": "__main__"})
        sys.exit(0)
    return os.wait()[1] == 0, open("out").read(), map(json.loads, open("log"))


names, recorded, failed = {"account": os.environ["EC2_USER_ID"]}, [], 0
for line in open(os.path.join(here, "commands.txt")).read().splitlines():
    if not line or line[0] == "#":
        continue
    command, _, capture = string.Template(line).safe_substitute(names).partition(" -> ")
    command, _, want = command.partition(" => ")
    for _ in range(100 if "-describe-" in command and not failed else 1):
        ok, out, sent = run(shlex.split(command))
        if want in out or not ok:
            break
        time.sleep(0.2)
    name, _, pattern = capture.partition(" ")
    found = re.search(pattern or name and name.rstrip("2") + "-[0-9a-f]+", out)
    if not (ok and want in out and found):
        print "FAILED", command, "\n", out[-500:]
        failed += 1
        continue
    names[name] = found.group(0).replace("\n", " -S ")  # an access key and its secret
    for r in sent:
        r["command"] = command.split()[0]
    if sent and want in sent[-1].get("response", ""):
        sent[-1]["want"] = want
    recorded += sent

# A value that the server has chosen becomes a variable, which is set by the response that first had the value.
chosen = re.compile(r"[a-z]+-0[0-9a-f]{16}$|import-vol-|\d{12}$|[A-Z0-9]{20,}$|198\.51\.|-----BEGIN")
responses = [r.pop("response", "") for r in recorded]
lines = [json.dumps({k: v for k, v in r.items() if v}, sort_keys=True) for r in recorded]
for n, response in enumerate(responses):
    counts, sets = {}, []
    for element, value in re.findall(r"<(\w+)>([^<]+)<", response):
        counts[element] = counts.get(element, -1) + 1
        quoted = json.dumps(value.replace("&#xA;", "\n"))[1:-1]
        quoted = re.sub("^a(mi|ki|ri)-", "", quoted)  # the same digits follow Eucalyptus's prefixes
        if chosen.match(value) and any(quoted in later for later in lines[n + 1:]):
            sets.append("%s.%d.%d" % (element, counts[element], n))
            lines[n + 1:] = [later.replace(quoted, "{%s}" % sets[-1]) for later in lines[n + 1:]]
    if sets:
        lines[n] = lines[n][:-1] + ', "sets": %s}' % json.dumps(sets)
if not failed:
    open(os.path.join(here, "requests.jsonl"), "w").write("\n".join(lines) + "\n")
print len(lines), "requests;", failed, "commands failed"
sys.exit(failed > 0)
