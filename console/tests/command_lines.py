"""Checks that the AWS CLI takes the command lines that the flows have seen in the console.

The argument is a file with one JSON string for each submitted dialog. Each command runs against a closed port, so a
command that the CLI accepts ends with a connection error.
"""

import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

home = os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache"))
cache = os.environ.get("AUREOLE_TEST_CACHE", f"{home}/aureole-test")
environment = {
    "PATH": os.environ["PATH"],
    "AWS_ENDPOINT_URL": "http://127.0.0.1:1",
    "AWS_MAX_ATTEMPTS": "1",
    "AWS_REGION": "us-east-1",
    "AWS_ACCESS_KEY_ID": "none",
    "AWS_SECRET_ACCESS_KEY": "none",
    **dict.fromkeys(["PASSWORD", "OLD_PASSWORD", "NEW_PASSWORD"], "a-password"),
    # Set by an earlier line of the same dialog.
    "key": "alias/result",
    "allocation": "eipalloc-1",
    "path_id": "nip-1",
}


def refusal(command):
    """Returns what the CLI has against a command, or an empty string."""
    with tempfile.TemporaryDirectory() as directory:
        if command.startswith("aws s3 cp ") and (source := shlex.split(command)[3]).startswith("./"):
            upload = Path(directory, source + "file" if source.endswith("/") else source)
            upload.parent.mkdir(parents=True, exist_ok=True)
            upload.touch()
        for name in re.findall(r" fileb?://(\w+\.pem)", command):
            Path(directory, name).write_text("PEM", encoding="ascii")
        script = f'aws() {{ "{cache}/bin/aws-current" "$@"; }}\n{command}'
        env = {**environment, "HOME": directory}
        run = subprocess.run(["bash", "-c", script], env=env, cwd=directory, capture_output=True, text=True, check=False)
    accepted = run.returncode == 0 or "Could not connect to the endpoint URL" in run.stderr
    return "" if accepted else f"{command}\n    {run.stderr.strip()[-400:]}\n"


with open(sys.argv[1], encoding="utf-8") as file:
    lines = [line for text in map(json.loads, file) for line in re.split(r"\n(?=aws |aureole |curl |#)", text)]
# One command stands for all with the same operation and options.
lines = [line for line in lines if re.match(r"(\w+=\$\()?aws ", line)]
if unnamed := [line for line in lines if "aws --endpoint-url " not in line]:
    sys.exit(f"these commands would reach Amazon: {unnamed}")
lines = [re.sub(r"aws --endpoint-url \S+", "aws", line) for line in lines]
commands = {(*c.split()[:3], *re.findall(r" --[a-z-]+", c)): c for c in lines}
with ThreadPoolExecutor(2) as pool:
    refusals = list(filter(None, pool.map(refusal, commands.values())))
print(*refusals, f"{len(commands) - len(refusals)} passed, {len(refusals)} failed", sep="\n")
sys.exit(bool(refusals) or not commands)
