package iam

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

func (s *server) uploadSSHPublicKey(
	ctx context.Context, c *call, in *model.UploadSSHPublicKeyRequest,
) (*model.UploadSSHPublicKeyResponse, error) {
	k, err := s.iam.Certificates.AddSSHKey(ctx, c.target, *in.SSHPublicKeyBody)
	if err != nil {
		return nil, err
	}
	out, err := c.encodeSSHKey(k, model.EncodingTypeSSH)
	return &model.UploadSSHPublicKeyResponse{SSHPublicKey: out}, err
}

func (s *server) getSSHPublicKey(
	ctx context.Context, c *call, in *model.GetSSHPublicKeyRequest,
) (*model.GetSSHPublicKeyResponse, error) {
	u, err := s.iam.User(ctx, c.Account(), c.target.Name)
	// PublicKeys holds both SSH keys and signing certificates. Here and below, true selects SSH keys.
	i, missing := iam.FindPublicKey(u.PublicKeys, true, *in.SSHPublicKeyId)
	if missing != nil {
		return nil, cmp.Or(err, missing)
	}
	out, err := c.encodeSSHKey(u.PublicKeys[i], *in.Encoding)
	return &model.GetSSHPublicKeyResponse{SSHPublicKey: out}, err
}

func (s *server) listSSHPublicKeys(
	ctx context.Context, c *call, _ *model.ListSSHPublicKeysRequest,
) (*model.ListSSHPublicKeysResponse, error) {
	u, err := s.iam.User(ctx, c.Account(), c.target.Name)
	encode := func(k iam.PublicKey) model.SSHPublicKeyMetadata {
		return model.SSHPublicKeyMetadata{
			UserName: &u.Name, SSHPublicKeyId: &k.ID, Status: encodeStatus(k.Off), UploadDate: &k.Created,
		}
	}
	out := new(model.ListSSHPublicKeysResponse)
	out.SSHPublicKeys, out.IsTruncated, out.Marker = page(c, publicKeys(u, true), publicKeyID, encode)
	return out, err
}

func (s *server) updateSSHPublicKey(
	ctx context.Context, c *call, in *model.UpdateSSHPublicKeyRequest,
) (*noResult, error) {
	if err := checkStatus(*in.Status); err != nil {
		return nil, err
	}
	return nil, s.iam.Certificates.SetPublicKey(ctx, c.target, true, *in.SSHPublicKeyId,
		*in.Status == model.StatusTypeActive)
}

func (s *server) deleteSSHPublicKey(
	ctx context.Context, c *call, in *model.DeleteSSHPublicKeyRequest,
) (*noResult, error) {
	return nil, s.iam.Certificates.DeletePublicKey(ctx, c.target, true, *in.SSHPublicKeyId)
}

func (c *call) encodeSSHKey(k iam.PublicKey, encoding string) (*model.SSHPublicKey, error) {
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(k.Body))
	if err != nil {
		return nil, err
	}
	if encoding == model.EncodingTypePEM {
		der, err := x509.MarshalPKIXPublicKey(key.(ssh.CryptoPublicKey).CryptoPublicKey())
		if err != nil {
			return nil, err
		}
		k.Body = string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	}
	return &model.SSHPublicKey{
		UserName: &c.target.Name, SSHPublicKeyId: &k.ID, Fingerprint: new(ssh.FingerprintLegacyMD5(key)),
		SSHPublicKeyBody: &k.Body, Status: encodeStatus(k.Off), UploadDate: &k.Created,
	}, nil
}

func publicKeys(u iam.User, isSSH bool) []iam.PublicKey {
	return slices.DeleteFunc(slices.Clone(u.PublicKeys), func(k iam.PublicKey) bool { return k.SSH != isSSH })
}

func publicKeyID(k iam.PublicKey) string { return k.ID }

func (s *server) uploadSigningCertificate(
	ctx context.Context, c *call, in *model.UploadSigningCertificateRequest,
) (*model.UploadSigningCertificateResponse, error) {
	k, err := s.iam.Certificates.AddSigningCertificate(ctx, c.target, *in.CertificateBody)
	return &model.UploadSigningCertificateResponse{Certificate: new(c.encodeSigningCertificate(k))}, err
}

func (s *server) listSigningCertificates(
	ctx context.Context, c *call, _ *model.ListSigningCertificatesRequest,
) (*model.ListSigningCertificatesResponse, error) {
	u, err := s.iam.User(ctx, c.Account(), c.target.Name)
	out := new(model.ListSigningCertificatesResponse)
	out.Certificates, out.IsTruncated, out.Marker = page(c, publicKeys(u, false), publicKeyID,
		c.encodeSigningCertificate)
	return out, err
}

func (s *server) updateSigningCertificate(
	ctx context.Context, c *call, in *model.UpdateSigningCertificateRequest,
) (*noResult, error) {
	if err := checkStatus(*in.Status); err != nil {
		return nil, err
	}
	return nil, s.iam.Certificates.SetPublicKey(ctx, c.target, false, *in.CertificateId,
		*in.Status == model.StatusTypeActive)
}

func (s *server) deleteSigningCertificate(
	ctx context.Context, c *call, in *model.DeleteSigningCertificateRequest,
) (*noResult, error) {
	return nil, s.iam.Certificates.DeletePublicKey(ctx, c.target, false, *in.CertificateId)
}

func (c *call) encodeSigningCertificate(k iam.PublicKey) model.SigningCertificate {
	return model.SigningCertificate{
		UserName: &c.target.Name, CertificateId: &k.ID, CertificateBody: &k.Body, Status: encodeStatus(k.Off),
		UploadDate: &k.Created,
	}
}

func (s *server) uploadServerCertificate(
	ctx context.Context, c *call, in *model.UploadServerCertificateRequest,
) (*model.UploadServerCertificateResponse, error) {
	cert, err := s.iam.Certificates.CreateServerCertificate(ctx, c.Account(), *in.ServerCertificateName,
		*in.CertificateBody, val(in.CertificateChain),
		iam.NewSecret(*in.PrivateKey), decodeOptions(in.Path, in.Tags, nil))
	return &model.UploadServerCertificateResponse{
		ServerCertificateMetadata: new(encodeServerCertificate(cert)), Tags: encodeTags(cert.Tags),
	}, err
}

func (s *server) getServerCertificate(
	ctx context.Context, c *call, _ *model.GetServerCertificateRequest,
) (*model.GetServerCertificateResponse, error) {
	cert, err := s.iam.Certificates.ServerCertificate(ctx, c.target)
	// As in AWS. With a final line break, Terraform would replace the certificate in every plan.
	cert.Body, cert.Chain = strings.TrimSpace(cert.Body), strings.TrimSpace(cert.Chain)
	return &model.GetServerCertificateResponse{ServerCertificate: &model.ServerCertificate{
		ServerCertificateMetadata: new(encodeServerCertificate(cert)), CertificateBody: &cert.Body,
		CertificateChain: opt.NonZero(cert.Chain), Tags: opt.Map(cert.Tags, encodeTag),
	}}, err
}

func (s *server) listServerCertificates(
	ctx context.Context, c *call, _ *model.ListServerCertificatesRequest,
) (*model.ListServerCertificatesResponse, error) {
	all, err := s.iam.Certificates.ListServerCertificates(ctx, c.Account())
	out := new(model.ListServerCertificatesResponse)
	out.ServerCertificateMetadataList, out.IsTruncated, out.Marker = page(c, underPathPrefix(c, all), byName,
		encodeServerCertificate)
	return out, err
}

func (s *server) updateServerCertificate(
	ctx context.Context, c *call, in *model.UpdateServerCertificateRequest,
) (*noResult, error) {
	return nil, c.rename(ctx, in.NewServerCertificateName, in.NewPath)
}

func (s *server) deleteServerCertificate(
	ctx context.Context, c *call, _ *model.DeleteServerCertificateRequest,
) (*noResult, error) {
	return nil, s.iam.Certificates.DeleteServerCertificate(ctx, c.entity)
}

func encodeServerCertificate(c iam.ServerCertificate) model.ServerCertificateMetadata {
	return model.ServerCertificateMetadata{
		Path: &c.Path, ServerCertificateName: &c.Name, ServerCertificateId: &c.ID, Arn: &c.ARN, UploadDate: &c.Created,
		Expiration: &c.Expires,
	}
}
