#!/bin/sh
# Builds $1/aureole, a server in whose stacks faults.go.txt injects faults. Run it in the root of the repository.
set -e
controller=core/services/stack/controller.go provider=awsapi/cloudformation/provider/provider.go
sed 's/r\.round(ctx)/r.mortalRound(ctx)/' $controller >"$1/controller.go"
sed 's/p\.env\.Router\.Invoke(ctx,/stack.Faulty(p.env.Router.Invoke, r, ctx,/' $provider >"$1/provider.go"
grep -q mortalRound "$1/controller.go"
grep -q Faulty "$1/provider.go"
cat >"$1/overlay.json" <<END
{"Replace": {"$controller": "$1/controller.go", "$provider": "$1/provider.go",
"core/services/stack/faults.go": "integration/stacks/testdata/faults.go.txt"}}
END
CGO_ENABLED=0 go build -trimpath -ldflags -s -overlay "$1/overlay.json" -o "$1/aureole" ./cmd/aureole
