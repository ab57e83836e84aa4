package elbv2

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func applyMutualTLS(c *call, l *balancer.Listener, in *model.MutualAuthenticationAttributes) error {
	if in == nil {
		if l.Protocol != balancer.HTTPS {
			l.Mutual = balancer.MutualTLS{}
		}
		return nil
	}
	l.Mutual = balancer.MutualTLS{
		Mode: opt.Value(in.Mode), IgnoreExpiry: opt.Value(in.IgnoreClientCertificateExpiry),
		Advertise: opt.Value(in.AdvertiseTrustStoreCaNames) == "on",
	}
	switch m, arn := &l.Mutual, opt.Value(in.TrustStoreArn); {
	case m.Mode == "verify" && arn != "":
		r, err := c.Find(balancer.KindTrustStore, arn)
		m.TrustStore = opt.Value(r.TrustStore).ID
		return err
	case m.Mode != "off" && m.Mode != "passthrough", arn != "", m.IgnoreExpiry, m.Advertise:
		return balancer.Invalid("MutualAuthentication needs the mode verify and a trust store, " +
			"or the mode off or passthrough and no other setting")
	case m.Mode == "off":
		m.Mode = ""
	}
	return nil
}

func encodeMutualTLS(c *call, m balancer.MutualTLS) *model.MutualAuthenticationAttributes {
	out := &model.MutualAuthenticationAttributes{Mode: new(cmp.Or(m.Mode, "off"))}
	if m.TrustStore != "" {
		out.TrustStoreArn, out.TrustStoreAssociationStatus = new(c.ARN(m.TrustStore)), new("active")
		out.IgnoreClientCertificateExpiry = &m.IgnoreExpiry
		out.AdvertiseTrustStoreCaNames = new(choice(&m.Advertise, "off", "on").get())
	}
	return out
}

func findNewTrustStore(c *call, in *model.CreateTrustStoreInput) error {
	c.RequireNew(c.ARN("truststore", *in.Name, "*"), c.RequestKeys())
	return nil
}

func createTrustStore(c *call, in *model.CreateTrustStoreInput, out *model.CreateTrustStoreOutput) (err error) {
	if c.Resource.TrustStore, err = c.CreateTrustStore(*in.Name); err != nil {
		return err
	}
	if err := c.TagNew(c.Resource.Tags()); err != nil {
		return err
	}
	out.TrustStores, err = readBundle(c, in.CaCertificatesBundleS3Bucket, in.CaCertificatesBundleS3Key,
		in.CaCertificatesBundleS3ObjectVersion)
	return err
}

func modifyTrustStore(c *call, in *model.ModifyTrustStoreInput, out *model.ModifyTrustStoreOutput) (err error) {
	out.TrustStores, err = readBundle(c, in.CaCertificatesBundleS3Bucket, in.CaCertificatesBundleS3Key,
		in.CaCertificatesBundleS3ObjectVersion)
	return err
}

func file(bucket, key, version *string) balancer.File {
	return balancer.File{Bucket: opt.Value(bucket), Key: opt.Value(key), Version: opt.Value(version)}
}

func readBundle(c *call, bucket, key, version *string) ([]model.TrustStore, error) {
	bundle, err := c.ReadFile(file(bucket, key, version), "CaCertificatesBundleNotFound")
	if err == nil {
		// The transaction saves changes to c.Resource when the action returns.
		err = c.Resource.TrustStore.SetAuthorities(bundle)
	}
	return encodeTrustStores(c, c.Resource.TrustStore), err
}

func deleteTrustStore(c *call, _ *model.DeleteTrustStoreInput, _ *model.DeleteTrustStoreOutput) error {
	return c.DeleteTrustStore(c.Resource.TrustStore)
}

func describeTrustStores(c *call, in *model.DescribeTrustStoresInput, out *model.DescribeTrustStoresOutput) error {
	// At most one of the two parameters may be given.
	if err := checkSelection(c, 0, "TrustStoreArns", "Names"); err != nil {
		return err
	}
	all, err := elbserver.Try(in.Names, c.TrustStoreNamed)
	found, err2 := findAll(c, balancer.KindTrustStore, in.TrustStoreArns)
	if err := cmp.Or(err, err2); err != nil {
		return err
	}
	for _, r := range found {
		all = append(all, r.TrustStore)
	}
	if len(all) > 0 {
		all, out.NextMarker, err = elbserver.Page(c, all, (*balancer.TrustStore).Name)
	} else {
		all, out.NextMarker, err = elbserver.List(c, c.TrustStores)
	}
	out.TrustStores = encodeTrustStores(c, all...)
	return err
}

func encodeTrustStores(c *call, all ...*balancer.TrustStore) []model.TrustStore {
	return opt.Map(all, func(s *balancer.TrustStore) model.TrustStore {
		var revoked int64
		for _, l := range s.Revocations {
			revoked += int64(len(l.Serials))
		}
		return model.TrustStore{Name: new(s.Name()), TrustStoreArn: new(c.ARN(s.ID)), Status: new("ACTIVE"),
			NumberOfCaCertificates: new(len(s.Authorities)), TotalRevokedEntries: &revoked}
	})
}

func describeTrustStoreAssociations(
	c *call, _ *model.DescribeTrustStoreAssociationsInput, out *model.DescribeTrustStoreAssociationsOutput,
) (err error) {
	var all []model.TrustStoreAssociation
	for _, id := range c.Resource.TrustStore.Balancers {
		r, err := c.Find(balancer.KindBalancer, c.BalancerARN(id))
		if err != nil {
			return err
		}
		for _, l := range r.Balancer.Listeners {
			if l.Mutual.TrustStore == c.Resource.TrustStore.ID {
				all = append(all, model.TrustStoreAssociation{ResourceArn: new(c.ARN("listener", id, l.ID))})
			}
		}
	}
	out.TrustStoreAssociations, out.NextMarker, err = elbserver.Page(c, all,
		func(a model.TrustStoreAssociation) string { return *a.ResourceArn })
	return err
}

func encodeRevocations(c *call, l balancer.RevocationList) model.TrustStoreRevocation {
	return model.TrustStoreRevocation{TrustStoreArn: new(c.ARN(c.Resource.TrustStore.ID)), RevocationId: &l.ID,
		RevocationType: new("CRL"), NumberOfRevokedEntries: new(int64(len(l.Serials)))}
}

func addTrustStoreRevocations(
	c *call, in *model.AddTrustStoreRevocationsInput, out *model.AddTrustStoreRevocationsOutput,
) error {
	s := c.Resource.TrustStore
	for _, r := range in.RevocationContents {
		text, err := c.ReadFile(file(r.S3Bucket, r.S3Key, r.S3ObjectVersion), "RevocationContentNotFound")
		if err != nil {
			return err
		}
		if err := s.AddRevocations(text); err != nil {
			return err
		}
		// CloudFormation chooses the ID in advance, so that it can find the list after a lost response.
		if id, err := strconv.ParseInt(c.Preset.ID, 10, 64); err == nil {
			s.Revocations[len(s.Revocations)-1].ID = id
		}
		added := s.Revocations[len(s.Revocations)-1]
		out.TrustStoreRevocations = append(out.TrustStoreRevocations, encodeRevocations(c, added))
	}
	return nil
}

// splitRevocations partitions the trust store's revocation lists into those with the given IDs and the rest. An unknown
// ID is an error.
func splitRevocations(c *call, ids []int64) (named, others []balancer.RevocationList, err error) {
	for _, l := range c.Resource.TrustStore.Revocations {
		if slices.Contains(ids, l.ID) {
			named = append(named, l)
		} else {
			others = append(others, l)
		}
	}
	if len(named) < len(slices.Compact(slices.Sorted(slices.Values(ids)))) {
		err = balancer.Refuse("RevocationIdNotFound", "One or more revocation lists not found")
	}
	return named, others, err
}

func removeTrustStoreRevocations(
	c *call, in *model.RemoveTrustStoreRevocationsInput, _ *model.RemoveTrustStoreRevocationsOutput,
) (err error) {
	_, c.Resource.TrustStore.Revocations, err = splitRevocations(c, in.RevocationIds)
	return err
}

func describeTrustStoreRevocations(
	c *call, in *model.DescribeTrustStoreRevocationsInput, out *model.DescribeTrustStoreRevocationsOutput,
) error {
	all, others, err := splitRevocations(c, in.RevocationIds)
	if err != nil {
		return err
	} else if len(all) == 0 {
		all = others
	}
	all, out.NextMarker, err = elbserver.Page(c, all, func(l balancer.RevocationList) string {
		return fmt.Sprintf("%019d", l.ID)
	})
	out.TrustStoreRevocations = opt.Map(all, func(l balancer.RevocationList) model.DescribeTrustStoreRevocation {
		return model.DescribeTrustStoreRevocation(encodeRevocations(c, l))
	})
	return err
}
