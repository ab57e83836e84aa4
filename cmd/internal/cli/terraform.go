package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/aureole-cloud/aureole/storage/datadir"
)

// writeProvider prints a block that configures Terraform's AWS provider for a server.
func writeProvider(w io.Writer, keys credentials, s datadir.Server) error {
	vars, err := variables(keys, s)
	if err != nil {
		return err
	}
	var b strings.Builder
	set := func(name, value string) { // HCL quotes strings like Go, but template sequences must be escaped too
		fmt.Fprintf(&b, "  %s = %q\n", name, strings.NewReplacer("${", "$${", "%{", "%%{").Replace(value))
	}
	b.WriteString("# This block has the keys of the root account. Keep it out of version control.\nprovider \"aws\" {\n")
	set("region    ", s.Region)
	set("access_key", keys.accessKey)
	set("secret_key", keys.secretKey)
	b.WriteString("\n  s3_use_path_style = true\n\n" +
		"  # From version 6.23 on, the provider asks for the tags of buckets at the host ACCOUNT.HOST.\n")
	if strings.HasPrefix(s.Endpoint, "http://") {
		b.WriteString("  # With the server as the proxy, that name need not resolve.\n")
		set("http_proxy ", s.Endpoint)
		set("https_proxy", "") // otherwise the provider warns at every run
	} else {
		b.WriteString("  # That name must resolve, and the server's certificate must be valid for it.\n")
	}
	for _, v := range vars {
		if v.name == "AWS_CA_BUNDLE" {
			b.WriteString("\n")
			set("custom_ca_bundle", v.value)
		}
	}
	b.WriteString("\n  endpoints {\n")
	for _, service := range strings.Fields(`acm autoscaling ce cloudformation cloudtrail cloudwatch dlm ec2 elb elbv2
		iam kms logs organizations rbin resourcegroupstaggingapi route53 s3 s3control secretsmanager sns sqs ssm sts`) {
		set(fmt.Sprintf("  %-24s", service), s.Endpoint)
	}
	b.WriteString("  }\n}\n")
	_, err = io.WriteString(w, b.String())
	return err
}
