package controlstore

import "github.com/aureole-cloud/aureole/storage/kv/share"

// AccountTopic returns the topic (see package share) of the hosts that run something for an account.
func AccountTopic(account string) string { return share.Topic("account", account) }
