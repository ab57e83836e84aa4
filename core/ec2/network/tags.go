package network

import (
	"errors"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

var _ tags.Owner = (*Service)(nil)

// TagRow implements tags.Owner.
func (s *Service) TagRow(v kv.View, account, id string) ([]byte, bool, error) {
	k, _ := ids.KindOf(id)
	s.mu.RLock()
	st := s.mu.state
	s.mu.RUnlock()
	// safe without the lock, because the set of tables never changes and their records are not used here
	t := st.byKind[k]
	if t == nil {
		return nil, false, nil
	}
	row, owner, err := t.rowOf(v, id)
	if err == nil && k == ids.SecurityGroupRule {
		// A rule's owner is its security group, which gives the account.
		_, owner, err = st.byKind[ids.SecurityGroup].rowOf(v, owner)
	}
	if err == nil && k == ids.Peering { // each side has tags of its own
		var p *Peering
		if p, err = find(s, id, peeringTable); p.visibleTo(account) {
			owner = account
		}
	}
	switch {
	case errors.Is(err, kv.ErrNotFound), err == nil && owner != account:
		return nil, true, ids.NotFound(k, id)
	case err != nil:
		return nil, true, controlstore.Failed("network.TagRow", err)
	}
	return row, true, nil
}

// tag sets the tags of a resource that the transaction creates.
func (tx *Tx) tag(id string, s tags.Set) {
	if len(s) > 0 {
		tx.tagged[id] = s
	}
}

// untag removes the tags of a resource that the transaction deletes.
func (tx *Tx) untag(id string) {
	// The resource was created in this transaction, so its tags were never stored.
	if _, ok := tx.tagged[id]; ok {
		delete(tx.tagged, id)
		return
	}
	tx.untagged = append(tx.untagged, id)
}

func (tx *Tx) flushTags() {
	for _, id := range tx.untagged {
		tags.Delete(tx.b, tx.account, id)
	}
	for id, s := range tx.tagged {
		tags.Put(tx.b, tx.account, id, s)
	}
}
