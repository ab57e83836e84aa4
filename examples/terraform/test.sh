#!/bin/sh
# Applies the module in this directory to a new, empty server, checks that the next plan is empty, and destroys it:
#
#   aureole exec -- ./test.sh
#
# It needs OpenTofu; TF=terraform chooses Terraform.
set -eu
tf=${TF:-tofu}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tar -C "$(dirname "$0")" --exclude .git --exclude .terraform --exclude '*.tfstate*' -cf - . | tar -C "$work" -xf -
cd "$work"

# Override the module's own provider block and backend, so that the test does not touch the real state.
aureole env --terraform > aureole_override.tf
printf 'terraform {\n  backend "local" {}\n}\n' >> aureole_override.tf
$tf fmt -check aureole_override.tf
$tf init -input=false
$tf apply -auto-approve
$tf plan -detailed-exitcode
$tf destroy -auto-approve
