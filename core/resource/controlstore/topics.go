package controlstore

import (
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv/share"
)

// AccountTopic returns the replication topic (see package share) for the hosts that run an account's resources.
func AccountTopic(account string) string { return share.Topic("account", account) }

// AccountOfTopic is the inverse of [AccountTopic].
func AccountOfTopic(topic string) (account string, ok bool) {
	_, account, _ = strings.Cut(topic, "/")
	return account, account != "" && topic == AccountTopic(account)
}

// SharedByAccount returns rules that route each row with one of the prefixes to the [AccountTopic] of the account in
// its key.
func SharedByAccount(prefixes ...string) (all share.Rules) {
	for _, prefix := range prefixes {
		all = append(all, share.Rule{Prefix: prefix, Route: func(key, _ []byte, to *share.Routes) error {
			to.Add(key, AccountTopic(AccountInKey(key)))
			return nil
		}})
	}
	return all
}
