package iam

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"io"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// InvalidMessage is the error reason for a message that this node did not seal. STS returns it as the error code.
const InvalidMessage errs.Reason = "InvalidAuthorizationMessageException"

const (
	messagePurpose = "authorization message"
	maxMessage     = 10240 // maximum length of the encoded message, as in STS
	maxMessageText = 64 << 10
)

// SealMessage encrypts the explanation of a refusal. The client gets it, but only users who may call
// DecodeAuthorizationMessage can read it.
func (s *Service) SealMessage(text []byte) string {
	return base64.RawURLEncoding.EncodeToString(s.sealer.Seal(messagePurpose, NewSecret(compress(text))))
}

func decompress(packed string) ([]byte, error) {
	return io.ReadAll(io.LimitReader(flate.NewReader(strings.NewReader(packed)), maxMessageText))
}

func compress(text []byte) string {
	var b bytes.Buffer
	w, err := flate.NewWriter(&b, flate.BestCompression)
	if err == nil {
		_, err = w.Write(text)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		panic(err) // a buffer never fails, and the level is valid
	}
	return b.String()
}

// OpenMessage decrypts a message that SealMessage returned on a node with the same key.
func (s *Service) OpenMessage(message string) ([]byte, error) {
	invalid := func(err error) error {
		return &errs.E{
			Op: "iam.OpenMessage", Kind: errs.Invalid, Reason: InvalidMessage,
			Msg: "The message is not an authorization message of this server.", Err: err,
		}
	}
	if len(message) > maxMessage {
		return nil, errs.New(errs.Invalid, InvalidMessage, "The message is longer than %d characters.", maxMessage)
	}
	sealed, err := base64.RawURLEncoding.DecodeString(message)
	if err != nil {
		return nil, invalid(err)
	}
	packed, err := s.sealer.open(messagePurpose, sealed)
	if err != nil {
		return nil, invalid(err)
	}
	text, err := decompress(packed.Reveal())
	if err != nil {
		return nil, invalid(err)
	}
	return text, nil
}
