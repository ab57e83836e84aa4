package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/keypair"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

var keyPairFilters = filter.Set[keypair.Tagged]{
	Fields: map[string]func(*keypair.Tagged) []string{
		"fingerprint": func(p *keypair.Tagged) []string { return []string{p.Fingerprint} },
		"key-name":    func(p *keypair.Tagged) []string { return []string{p.Name} },
		"key-pair-id": func(p *keypair.Tagged) []string { return []string{p.ID} },
	},
	Tags: func(p *keypair.Tagged) map[string]string { return tagMap(encodeTags(p.Tags)) },
}

// createKeyPair creates a key pair and returns its private key. The server does not store the private key.
func (s *Server) createKeyPair(ctx context.Context, c *Call, in *model.CreateKeyPairRequest) (*model.KeyPair, error) {
	set, err := newTags(ctx, in.TagSpecifications, "key-pair")
	if err != nil {
		return nil, err
	}
	kind := keypair.RSA
	if in.KeyType != nil {
		kind = *in.KeyType
	}
	format := keypair.PEM
	if opt.Value(in.KeyFormat) == model.KeyFormatPpk {
		format = keypair.PPK
	}
	p, private, err := s.cfg.KeyPairs.Create(ctx, c.Account(), opt.Value(in.KeyName), kind, format, set)
	if err != nil {
		return nil, err
	}
	return &model.KeyPair{
		KeyName: new(p.Name), KeyPairId: new(p.ID), KeyFingerprint: new(p.Fingerprint), KeyMaterial: &private,
		Tags: encodeTags(set),
	}, nil
}

// importKeyPair stores the public key of an existing key pair.
func (s *Server) importKeyPair(
	ctx context.Context, c *Call, in *model.ImportKeyPairRequest,
) (*model.ImportKeyPairResult, error) {
	set, err := newTags(ctx, in.TagSpecifications, "key-pair")
	if err != nil {
		return nil, err
	}
	p, err := s.cfg.KeyPairs.Import(ctx, c.Account(), opt.Value(in.KeyName), in.PublicKeyMaterial, set)
	if err != nil {
		return nil, err
	}
	return &model.ImportKeyPairResult{
		KeyName: new(p.Name), KeyPairId: new(p.ID), KeyFingerprint: new(p.Fingerprint), Tags: encodeTags(set),
	}, nil
}

// deleteKeyPair deletes a key pair. It succeeds if the key pair does not exist, as on AWS.
func (s *Server) deleteKeyPair(
	ctx context.Context, c *Call, in *model.DeleteKeyPairRequest,
) (*model.DeleteKeyPairResult, error) {
	name, id := opt.Value(in.KeyName), opt.Value(in.KeyPairId)
	switch {
	case name == "" && id == "":
		return nil, queryerr.Missing("KeyName or KeyPairId")
	case name != "" && id != "":
		return nil, queryerr.Combination("The parameters KeyName and KeyPairId cannot be used together.")
	case id != "":
		if err := ids.Require(ids.KeyPair, id); err != nil {
			return nil, err
		}
	}
	p, removed, err := s.cfg.KeyPairs.Delete(ctx, c.Account(), name, id)
	if err != nil {
		return nil, err
	}
	out := &model.DeleteKeyPairResult{Return: new(true)}
	if removed {
		out.KeyPairId = new(p.ID)
	}
	return out, nil
}

// describeKeyPairs lists key pairs: those with the given names or IDs, or all.
func (s *Server) describeKeyPairs(
	ctx context.Context, c *Call, in *model.DescribeKeyPairsRequest,
) (*model.DescribeKeyPairsResult, error) {
	pairs, err := s.cfg.KeyPairs.List(ctx, c.Account())
	if err != nil {
		return nil, err
	}
	l := listing[keypair.Tagged]{items: pairs, filters: keyPairFilters}
	switch {
	case len(in.KeyPairIds) > 0 && len(in.KeyNames) > 0:
		return nil, queryerr.Combination("The parameters KeyName and KeyPairId cannot be used together.")
	case len(in.KeyPairIds) > 0:
		l.id, l.kind, l.asked = func(p *keypair.Tagged) string { return p.ID }, ids.KeyPair, in.KeyPairIds
	default:
		l.id, l.asked = func(p *keypair.Tagged) string { return p.Name }, in.KeyNames
		l.absent = func(name string) error {
			return queryerr.New(string(keypair.NotFound), "The key pair '%s' does not exist", errs.Clip(name))
		}
	}
	if pairs, _, err = l.page(c); err != nil {
		return nil, err
	}
	out := &model.DescribeKeyPairsResult{KeyPairs: make([]model.KeyPairInfo, len(pairs))}
	for i := range pairs {
		p := &pairs[i]
		out.KeyPairs[i] = model.KeyPairInfo{
			KeyPairId: new(p.ID), KeyName: new(p.Name), KeyType: new(p.Type), KeyFingerprint: new(p.Fingerprint),
			CreateTime: new(p.Created), Tags: encodeTagsNonNil(p.Tags),
		}
		if opt.Value(in.IncludePublicKey) {
			out.KeyPairs[i].PublicKey = new(p.PublicKey)
		}
	}
	return out, nil
}
