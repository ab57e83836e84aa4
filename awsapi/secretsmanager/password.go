package secretsmanager

import (
	"context"
	cryptorand "crypto/rand"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/secret"
)

func getRandomPassword(
	_ context.Context, _ *awsjson.Request, in *model.GetRandomPasswordRequest,
) (*model.GetRandomPasswordResponse, error) {
	var seed [32]byte
	cryptorand.Read(seed[:])                  // never fails
	random := rand.New(rand.NewChaCha8(seed)) // cryptographically strong
	var alphabet, password []byte
	for class, excluded := range map[string]bool{
		"abcdefghijklmnopqrstuvwxyz":         opt.Value(in.ExcludeLowercase),
		"ABCDEFGHIJKLMNOPQRSTUVWXYZ":         opt.Value(in.ExcludeUppercase),
		"0123456789":                         opt.Value(in.ExcludeNumbers),
		"!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~": opt.Value(in.ExcludePunctuation),
		" ":                                  !opt.Value(in.IncludeSpace),
	} {
		allowed := slices.DeleteFunc([]byte(class), func(c byte) bool {
			return excluded || strings.IndexByte(opt.Value(in.ExcludeCharacters), c) >= 0
		})
		alphabet = append(alphabet, allowed...)
		if len(allowed) > 0 && opt.Or(in.RequireEachIncludedType, true) {
			password = append(password, allowed[random.IntN(len(allowed))])
		}
	}
	length := int(opt.Or(in.PasswordLength, 32))
	if len(alphabet) == 0 {
		return nil, secret.Refuse(secret.InvalidParameter, "All characters have been excluded from selection.")
	} else if len(password) > length {
		return nil, secret.Refuse(secret.InvalidParameter, "Password length is too short based on the required types.")
	}
	for len(password) < length {
		password = append(password, alphabet[random.IntN(len(alphabet))])
	}
	random.Shuffle(length, func(i, k int) { password[i], password[k] = password[k], password[i] })
	return &model.GetRandomPasswordResponse{RandomPassword: new(string(password))}, nil
}
