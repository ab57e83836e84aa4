package object_test

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestReplicationKeepsEncryption checks that a replica has the same kind of encryption as the original, with the key of
// the rule. Only unencrypted objects get the default encryption of the destination.
func TestReplicationKeepsEncryption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := replicationWorld(t)
		w.versioned("keyed")
		testutil.Must(t, w.Configs.PutBucketEncryption(ctx, alice, "keyed",
			object.BucketEncryption{Method: object.EncryptKMSTwice}))
		k, err := w.keys.CreateKey(ctx, kms.NewKey{Account: alice.AccountID, Alias: "replicas"})
		testutil.Must(t, err)
		other, err := w.keys.CreateKey(ctx, kms.NewKey{Account: alice.AccountID, Alias: "originals"})
		testutil.Must(t, err)
		var rules []bucketconfig.ReplicationRule
		for _, to := range []string{"dst", "keyed", "away"} {
			rules = append(rules, bucketconfig.ReplicationRule{
				Bucket: "arn:aws:s3:::" + to, KMS: true, KMSKey: "alias/replicas",
			})
		}
		w.replicate(rules...)
		for key, c := range map[string]struct {
			asked      object.Encryption
			dst, keyed object.EncryptionMethod
			key        string // of the replica in dst
			remote     replication.Encryption
		}{
			"plain": {object.Encryption{}, object.EncryptNone, object.EncryptKMSTwice, "", replication.Encryption{}},
			"sealed": {object.Encryption{Method: object.EncryptS3}, object.EncryptS3, object.EncryptS3, "",
				replication.Encryption{S3: true}},
			"kms": {object.Encryption{Method: object.EncryptKMS, KeyID: other.ARN}, object.EncryptKMS,
				object.EncryptKMS, k.ARN,
				replication.Encryption{KMS: true, KeyID: "alias/replicas"}},
			"twice": {object.Encryption{Method: object.EncryptKMSTwice}, object.EncryptKMSTwice, object.EncryptKMSTwice,
				k.ARN,
				replication.Encryption{KMS: true, DualLayer: true, KeyID: "alias/replicas"}},
		} {
			text := []byte("the text of " + key)
			_, err := w.Put(ctx, alice, &object.PutInput{
				Bucket: "src", Key: key, Body: bytes.NewReader(text), Size: int64(len(text)), Encryption: c.asked,
			})
			testutil.Must(t, err)
			w.status(key, object.ReplicationCompleted)
			if got := w.wantBody("dst", key, "", text).Encryption; got.Method != c.dst || got.KeyID != c.key {
				t.Errorf("encryption of the local replica of %s = %+v, want method %v and key %q", key, got, c.dst,
					c.key)
			}
			if got := w.wantBody("keyed", key, "", text).Encryption; got.Method != c.keyed {
				t.Errorf("%s where there is a default: %+v", key, got)
			}
			if got := f.encryption(key); got != c.remote {
				t.Errorf("%s in the remote store: %+v, want %+v", key, got, c.remote)
			}
		}
		// If the key does not exist, the replication fails. The replica must not be stored without encryption.
		w.replicate(bucketconfig.ReplicationRule{Bucket: "arn:aws:s3:::dst", KMS: true, KMSKey: "alias/nothing"})
		_, err = w.Put(ctx, alice, &object.PutInput{
			Bucket: "src", Key: "lost", Body: bytes.NewReader(nil),
			Encryption: object.Encryption{Method: object.EncryptKMS},
		})
		testutil.Must(t, err)
		w.status("lost", object.ReplicationFailed)
	})
}
