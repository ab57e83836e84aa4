package balancer

import (
	"crypto/tls"
	"slices"
	"strings"
)

// DefaultTLSPolicy is the policy of a secure listener whose owner has chosen none.
const DefaultTLSPolicy = "ELBSecurityPolicy-2016-08"

// The families of cipher suites, from which the predefined policies choose.
const (
	ecdheGCM = 1 << iota
	ecdheSHA2
	ecdheSHA1
	rsaSHA2
	rsaSHA1

	forwardSecret = ecdheGCM | ecdheSHA2 | ecdheSHA1
	withoutSHA1   = ecdheGCM | ecdheSHA2 | rsaSHA2
	allFamilies   = forwardSecret | rsaSHA2 | rsaSHA1
)

type cipherSuite struct {
	name   string // OpenSSL name
	id     uint16
	family int
}

// cipherSuites holds the suites of AWS's policies that crypto/tls implements.
var cipherSuites = [...]cipherSuite{
	{"ECDHE-ECDSA-AES128-GCM-SHA256", tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, ecdheGCM},
	{"ECDHE-RSA-AES128-GCM-SHA256", tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, ecdheGCM},
	{"ECDHE-ECDSA-AES256-GCM-SHA384", tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, ecdheGCM},
	{"ECDHE-RSA-AES256-GCM-SHA384", tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, ecdheGCM},
	{"ECDHE-ECDSA-AES128-SHA", tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, ecdheSHA1},
	{"ECDHE-RSA-AES128-SHA", tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA, ecdheSHA1},
	{"ECDHE-ECDSA-AES256-SHA", tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA, ecdheSHA1},
	{"ECDHE-RSA-AES256-SHA", tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA, ecdheSHA1},
	{"AES128-GCM-SHA256", tls.TLS_RSA_WITH_AES_128_GCM_SHA256, rsaSHA2},
	{"AES256-GCM-SHA384", tls.TLS_RSA_WITH_AES_256_GCM_SHA384, rsaSHA2},
	{"AES128-SHA", tls.TLS_RSA_WITH_AES_128_CBC_SHA, rsaSHA1},
	{"AES256-SHA", tls.TLS_RSA_WITH_AES_256_CBC_SHA, rsaSHA1},
	{"ECDHE-ECDSA-AES128-SHA256", tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256, ecdheSHA2},
	{"ECDHE-RSA-AES128-SHA256", tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256, ecdheSHA2},
	{"AES128-SHA256", tls.TLS_RSA_WITH_AES_128_CBC_SHA256, rsaSHA2},
}

// versionNames holds the names of the versions from tls.VersionTLS10 on.
var versionNames = [...]string{"TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"}

// TLSPolicies returns the predefined policies.
func TLSPolicies() (all []TLSPolicy) {
	for _, p := range []struct {
		name     string
		least    uint16
		families int
	}{
		{"2015-05", tls.VersionTLS10, allFamilies},
		{"2016-08", tls.VersionTLS10, allFamilies},
		{"FS-1-1-2019-08", tls.VersionTLS11, forwardSecret},
		{"FS-1-2-2019-08", tls.VersionTLS12, forwardSecret},
		{"FS-1-2-Res-2019-08", tls.VersionTLS12, ecdheGCM | ecdheSHA2},
		{"FS-1-2-Res-2020-10", tls.VersionTLS12, ecdheGCM},
		{"FS-2018-06", tls.VersionTLS10, forwardSecret},
		{"TLS-1-1-2017-01", tls.VersionTLS11, allFamilies},
		{"TLS-1-2-2017-01", tls.VersionTLS12, withoutSHA1},
		{"TLS-1-2-Ext-2018-06", tls.VersionTLS12, allFamilies},
		{"TLS13-1-0-2021-06", tls.VersionTLS10, allFamilies},
		{"TLS13-1-1-2021-06", tls.VersionTLS11, allFamilies},
		{"TLS13-1-2-2021-06", tls.VersionTLS12, ecdheGCM | ecdheSHA2},
		{"TLS13-1-2-Ext1-2021-06", tls.VersionTLS12, withoutSHA1},
		{"TLS13-1-2-Ext2-2021-06", tls.VersionTLS12, allFamilies},
		{"TLS13-1-2-Res-2021-06", tls.VersionTLS12, ecdheGCM},
		{"TLS13-1-3-2021-06", tls.VersionTLS13, 0},
	} {
		policy := TLSPolicy{Name: "ELBSecurityPolicy-" + p.name, MinVersion: p.least, MaxVersion: tls.VersionTLS12}
		if strings.HasPrefix(p.name, "TLS13") {
			policy.MaxVersion = tls.VersionTLS13
		}
		for _, c := range cipherSuites {
			if c.family&p.families != 0 {
				policy.CipherSuites = append(policy.CipherSuites, c.id)
			}
		}
		all = append(all, policy)
		// crypto/tls prefers the hybrid key exchanges with ML-KEM under every policy that has TLS 1.3.
		if base, ok := strings.CutSuffix(policy.Name, "2021-06"); ok && p.least != tls.VersionTLS11 {
			policy.Name = base + "PQ-2025-09"
			all = append(all, policy)
		}
	}
	return all
}

// TLSPolicyNamed returns a predefined policy. If there is none, the reason is SSLPolicyNotFound.
func TLSPolicyNamed(name string) (p TLSPolicy, err error) {
	if p = first(TLSPolicies(), func(p TLSPolicy) bool { return p.Name == name }); p.Name == "" {
		err = notFound("SSLPolicyNotFound", "SSL policy '%s' not found", name)
	}
	return p, err
}

// Versions returns the names of the policy's versions, such as TLSv1.2.
func (p TLSPolicy) Versions() []string {
	return slices.Clone(versionNames[p.MinVersion-tls.VersionTLS10 : p.MaxVersion-tls.VersionTLS10+1])
}

// Ciphers returns OpenSSL's names of the policy's cipher suites.
func (p TLSPolicy) Ciphers() (names []string) {
	if p.MaxVersion == tls.VersionTLS13 {
		names = []string{"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"}
	}
	for _, c := range cipherSuites {
		if slices.Contains(p.CipherSuites, c.id) {
			names = append(names, c.name)
		}
	}
	return names
}
