#!/bin/sh
# Applies main.tf to a new, empty server, checks that the next plan is empty, and destroys the resources:
#
#   aureole exec -- ./test.sh
#
# It needs OpenTofu; TF=terraform chooses Terraform.
set -eu
tf=${TF:-tofu}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$(dirname "$0")/main.tf" "$work"
cd "$work"

aureole env --terraform > provider.tf
$tf init -input=false
$tf apply -auto-approve
$tf plan -detailed-exitcode
$tf destroy -auto-approve
