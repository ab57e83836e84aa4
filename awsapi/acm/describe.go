package acm

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/awsapi/acm/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// keyUsages holds the names of the bits of x509.KeyUsage.
var keyUsages = [...]string{
	"DIGITAL_SIGNATURE", "NON_REPUDIATION", "KEY_ENCIPHERMENT", "DATA_ENCIPHERMENT", "KEY_AGREEMENT",
	"CERTIFICATE_SIGNING", "CRL_SIGNING", "ENCIPHER_ONLY", "DECIPHER_ONLY",
}

// extendedUsages holds the names of the values of x509.ExtKeyUsage. The last entry covers all higher values.
var extendedUsages = [...]string{
	"ANY", "TLS_WEB_SERVER_AUTHENTICATION", "TLS_WEB_CLIENT_AUTHENTICATION", "CODE_SIGNING", "EMAIL_PROTECTION",
	"IPSEC_END_SYSTEM", "IPSEC_TUNNEL", "IPSEC_USER", "TIME_STAMPING", "OCSP_SIGNING", "CUSTOM",
}

func describeCertificate(
	c *call, _ *model.DescribeCertificateRequest, out *model.DescribeCertificateResponse,
) (err error) {
	out.Certificate, err = c.describe(c.cert)
	return err
}

func (c *call) describe(cert *balancer.Certificate) (*model.CertificateDetail, error) {
	leaf, err := cert.Leaf()
	if err != nil {
		return nil, err
	}
	domain := cmp.Or(leaf.Subject.CommonName, cmp.Or(leaf.DNSNames...))
	d := &model.CertificateDetail{
		CertificateArn: new(c.ImportedARN(cert.ID)), DomainName: &domain, SubjectAlternativeNames: leaf.DNSNames,
		Subject: new(leaf.Subject.String()),
		// The issuer's first organization, or else its common name.
		Issuer:    new(cmp.Or(append(leaf.Issuer.Organization, leaf.Issuer.CommonName)...)),
		Serial:    new(strings.ReplaceAll(fmt.Sprintf("% x", leaf.SerialNumber.Bytes()), " ", ":")),
		CreatedAt: awsjson.Seconds(cert.Created), ImportedAt: awsjson.Seconds(cert.Imported),
		NotBefore: awsjson.Seconds(leaf.NotBefore), NotAfter: awsjson.Seconds(leaf.NotAfter),
		Status: new("ISSUED"), Type: new("IMPORTED"), RenewalEligibility: new("INELIGIBLE"), InUseBy: []string{},
		KeyAlgorithm: new(balancer.KeyAlgorithm(leaf)), SignatureAlgorithm: new(signatureName(leaf.SignatureAlgorithm)),
		CertificateKeyPairOrigin: new("CUSTOMER_PROVIDED"),
		Options: &model.CertificateOptions{
			CertificateTransparencyLoggingPreference: new("DISABLED"), Export: new("DISABLED"),
		},
	}
	if domain != "" && !slices.Contains(leaf.DNSNames, domain) {
		d.SubjectAlternativeNames = append([]string{domain}, leaf.DNSNames...)
	}
	if c.Start.After(leaf.NotAfter) {
		d.Status = new("EXPIRED")
	}
	for bit, name := range keyUsages {
		if leaf.KeyUsage&(1<<bit) != 0 {
			d.KeyUsages = append(d.KeyUsages, model.KeyUsage{Name: &name})
		}
	}
	for _, usage := range leaf.ExtKeyUsage {
		d.ExtendedKeyUsages = append(d.ExtendedKeyUsages, model.ExtendedKeyUsage{
			Name: new(extendedUsages[min(int(usage), len(extendedUsages)-1)]), OID: new(usage.OID().String()),
		})
	}
	// A certificate's users are the load balancers that serve it.
	users, err := c.Users(cert.ID)
	for _, id := range users {
		d.InUseBy = append(d.InUseBy, c.BalancerARN(id))
	}
	return d, err
}

// signatureName returns a name such as SHA256WITHRSA.
func signatureName(a x509.SignatureAlgorithm) string {
	if hash, ok := strings.CutPrefix(a.String(), "ECDSA-"); ok {
		return hash + "WITHECDSA"
	}
	return strings.Replace(a.String(), "-", "WITH", 1)
}

func summarize(d *model.CertificateDetail) model.CertificateSummary {
	const maxNames = 100
	names := d.SubjectAlternativeNames
	s := model.CertificateSummary{
		CertificateArn: d.CertificateArn, DomainName: d.DomainName, Status: d.Status, Type: d.Type,
		KeyAlgorithm: d.KeyAlgorithm, InUse: new(len(d.InUseBy) > 0), RenewalEligibility: d.RenewalEligibility,
		NotBefore: d.NotBefore, NotAfter: d.NotAfter, CreatedAt: d.CreatedAt, ImportedAt: d.ImportedAt,
		CertificateKeyPairOrigin: d.CertificateKeyPairOrigin, ExportOption: d.Options.Export,
		SubjectAlternativeNameSummaries:      names[:min(len(names), maxNames)],
		HasAdditionalSubjectAlternativeNames: new(len(names) > maxNames),
	}
	for _, usage := range d.KeyUsages {
		s.KeyUsages = append(s.KeyUsages, *usage.Name)
	}
	for _, usage := range d.ExtendedKeyUsages {
		s.ExtendedKeyUsages = append(s.ExtendedKeyUsages, *usage.Name)
	}
	return s
}

func listCertificates(
	c *call, in *model.ListCertificatesRequest, out *model.ListCertificatesResponse,
) error {
	if in.NextToken != "" && uuid.Validate(in.NextToken) != nil {
		return balancer.Refuse("InvalidArgsException", "The NextToken is not valid.")
	}
	f := opt.Value(in.Includes)
	if len(f.KeyTypes) == 0 { // as in AWS
		f.KeyTypes = []string{"RSA_1024", "RSA_2048"}
	}
	page, next, err := c.Certificates(in.NextToken, opt.Or(in.MaxItems, 1000))
	out.CertificateSummaryList, out.NextToken = []model.CertificateSummary{}, opt.NonZero(next)
	for _, cert := range page {
		d, err := c.describe(cert)
		if err != nil {
			return err
		}
		// Imported certificates are neither exportable nor managed, so those two filters match nothing.
		if s := summarize(d); matchesFilter(in.CertificateStatuses, *s.Status) &&
			matchesFilter(f.KeyTypes, *s.KeyAlgorithm) &&
			matchesFilter(f.KeyUsage, s.KeyUsages...) && matchesFilter(f.ExtendedKeyUsage, s.ExtendedKeyUsages...) &&
			matchesFilter(in.CertificateKeyPairOrigins, *s.CertificateKeyPairOrigin) &&
			f.ExportOption != "ENABLED" && f.ManagedBy == "" {
			out.CertificateSummaryList = append(out.CertificateSummaryList, s)
		}
	}
	return err
}

// matchesFilter reports whether a filter is empty or has one of the values.
func matchesFilter(filter []string, values ...string) bool {
	return len(filter) == 0 || slices.ContainsFunc(values, func(v string) bool { return slices.Contains(filter, v) })
}
