package iam

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// This file has the lookups for which the account is not known, or that must not load one. While the directory has all
// accounts they read only memory. Otherwise they read single rows, or an index.

// term returns the index lookup key for a field and a value.
func term(field, value string) string { return field + "/=" + url.PathEscape(value) }

func emailTerm(address string) string {
	// Converting both ways approximates the case folding of strings.EqualFold.
	return term("email", strings.ToLower(strings.ToUpper(address)))
}

// nameTerm returns the term for the name of an entity. Only root user names are case-sensitive.
func nameTerm(h Holder, owner bool) string {
	if owner {
		return term("owning-"+h.Kind.String(), h.Name)
	}
	return term(h.Kind.String(), strings.ToLower(h.Name))
}

// indexers returns the index definitions. Entries are account IDs, except under the terms in ownTerms.
func indexers() map[string]controlstore.Indexer {
	ofAWS := KindPolicy.ARN(awsAccount, "/", "")
	all := map[string]controlstore.Indexer{
		rowAccount: func(id string, value []byte) ([]controlstore.Entry, error) {
			var a accountRecord
			err := schema.Decode(value, &a)
			return []controlstore.Entry{{ID: id, Terms: []string{emailTerm(a.Email), term("alias", a.Alias)}}}, err
		},
		rowPolicy: func(rest string, _ []byte) ([]controlstore.Entry, error) {
			if h, arn, _ := holderOf(rest); strings.HasPrefix(arn, ofAWS) {
				return []controlstore.Entry{{ID: h.Account, Terms: []string{term("uses", arn)}}}, nil
			}
			return nil, nil
		},
	}
	for _, k := range kinds[KindUser:] {
		all[k.row] = func(rest string, value []byte) ([]controlstore.Entry, error) {
			_, _, h := splitRow([]byte(k.row + rest))
			r := k.new()
			err := schema.Decode(value, r)
			terms := []string{term("id", r.common().ID), nameTerm(h, isOwner(r))}
			if arn := r.common().Boundary; strings.HasPrefix(arn, ofAWS) {
				terms = append(terms, term("uses", arn))
			}
			entries := []controlstore.Entry{{ID: h.Account, Terms: terms}}
			if own := ownTerms(h, r); own != nil {
				entries = append(entries, controlstore.Entry{ID: h.Name, Terms: own})
			}
			return entries, err
		}
	}
	return all
}

// ownTerms returns the terms under which the index lists the name of an entity.
func ownTerms(h Holder, r record) []string {
	switch e := r.common(); {
	case isOwner(r):
		return []string{term("owner", h.Account)}
	case h.Kind == KindUser:
		return []string{term("user-id", e.ID), loginTerm(h)}
	case h.Kind == KindProvider && findTag(e.Tags, ConsoleClientTag) >= 0:
		return []string{term("console", h.Account)}
	}
	return nil
}

func loginTerm(h Holder) string { return term("login", h.Account+strings.ToLower(h.Name)) }

// peekListed is like read, but loads no account. f may rely only on the account's own row, the entity h, and the first
// entity of that kind that the index lists for under, which is a term from ownTerms.
func (c *cache) peekListed(h Holder, under string, f func(*directory)) error {
	if c.ifCovered(h.Account, f) {
		return nil
	}
	names, err := c.indexed(under)
	if err != nil {
		return err
	}
	in := kinds[h.Kind].row + h.Account
	return c.peekRows(f, rowAccount+h.Account, in+h.Name, in+append(names, h.Name)[0])
}

func (c *cache) openIndex(ctx context.Context) (_ *controlstore.Index, err error) {
	x := &c.index
	x.Lock()
	defer x.Unlock()
	if x.closed {
		return nil, kv.ErrClosed
	} else if x.Index == nil {
		x.Index, err = controlstore.OpenIndex(ctx, c.store, c.log, "identities", indexers())
	}
	return x.Index, err
}

// indexed returns the ids that the index lists under some terms.
func (c *cache) indexed(terms ...string) (ids []string, err error) {
	err = c.view(func(ctx context.Context, v kv.View) error {
		x, err := c.openIndex(context.WithoutCancel(ctx))
		if err != nil {
			return err
		}
		return x.Each(v, terms, "", func(id string) (bool, error) {
			ids = append(ids, id)
			return true, nil
		})
	})
	return ids, err
}

// ifComplete calls f with the locked directory if the directory has all accounts.
func (c *cache) ifComplete(f func(*directory)) bool {
	c.RLock()
	defer c.RUnlock()
	if !c.dir.partial {
		f(c.dir)
	}
	return !c.dir.partial
}

// search returns the ids of the matching accounts. It uses match if all accounts are in memory, and otherwise looks up
// terms in the index. Both must select the same accounts.
func (c *cache) search(match func(*directory, accountRecord) bool, terms ...string) (ids []string, err error) {
	if !c.ifComplete(func(d *directory) {
		for id, a := range d.accounts {
			if match(d, a) {
				ids = append(ids, id)
			}
		}
	}) {
		return c.indexed(terms...)
	}
	return ids, nil
}

// withEmail returns the ids of the accounts with an e-mail address (case-insensitive).
func (c *cache) withEmail(address string) ([]string, error) {
	return c.search(func(_ *directory, a accountRecord) bool { return strings.EqualFold(a.Email, address) },
		emailTerm(address))
}

// findAccount returns the id of the account with an alias. For an id or an unknown alias it returns its argument.
func (c *cache) findAccount(idOrAlias string) (string, error) {
	if idOrAlias == "" {
		return "", nil
	}
	if a, err := c.account(idOrAlias); err != nil || a.ID != "" {
		return a.ID, err
	}
	ids, err := c.search(func(_ *directory, a accountRecord) bool { return a.Alias == idOrAlias },
		term("alias", idOrAlias))
	return append(ids, idOrAlias)[0], err
}

// checkAlias returns an error if the alias is already in use.
func (c *cache) checkAlias(alias string) error {
	// findAccount returns an unused alias unchanged.
	if id, err := c.findAccount(alias); err != nil || id == alias {
		return err
	}
	return exists("The account alias", alias)
}

// locate fills in h.Account if it is empty, from the ARN or by searching all accounts for the name. It fails if several
// accounts match.
func (c *cache) locate(h Holder) (Holder, error) {
	if h.Account != "" {
		return h, nil
	}
	if strings.HasPrefix(h.Name, "arn:aws:") {
		h.Account, _ = SplitARN(h.Name)
		return h, nil
	}
	ids, err := c.search(func(d *directory, a accountRecord) bool {
		return d.lookup(Holder{h.Kind, a.ID, h.Name}) != nil
	}, nameTerm(h, false), nameTerm(h, true))
	if len(ids) > 1 {
		return h, invalid("%d accounts have a %s %q: select one with --account ID.", len(ids), h.Kind, h.Name)
	}
	return Holder{h.Kind, append(ids, "")[0], h.Name}, err
}

// byID returns the entity with the given id, or nil, and loads its account. likely is the account to try first, or "".
func (c *cache) byID(id, likely string) (r record, err error) {
	partial := false
	look := func(d *directory) { r, partial = d.byID[id], d.partial }
	if err := c.read(likely, look); err != nil || r != nil || !partial {
		return r, err
	}
	accounts, err := c.indexed(term("id", id))
	if err == nil && len(accounts) > 0 {
		err = c.read(accounts[0], look)
	}
	return r, err
}

// byARN returns the user or role that an ARN names, or nil. The ARN of a session names its role.
func (c *cache) byARN(arn string) (r record, err error) {
	account, resource := SplitARN(arn)
	look := func(d *directory) { r = d.byARN[arn] }
	switch kind, name, _ := strings.Cut(resource, "/"); kind {
	case "user":
		err = c.peek(kinds[KindUser].row, account, name[strings.LastIndexByte(name, '/')+1:], look)
	case "role":
		err = c.peek(kinds[KindRole].row, account, name[strings.LastIndexByte(name, '/')+1:], look)
	case "assumed-role":
		name, _, _ = strings.Cut(name, "/")
		err = c.peek(kinds[KindRole].row, account, name, func(d *directory) {
			r = d.entities[scope{KindRole, account}][name]
		})
	}
	return r, err
}

// account returns an account, or the zero value.
func (c *cache) account(id string) (a accountRecord, err error) {
	err = c.peek(rowAccount, id, "", func(d *directory) { a = d.accounts[id] })
	return a, err
}

// unlessCached reads the row prefix+name from the replica. It returns nil if the row does not exist, if cached finds it
// in the directory, or if the directory has all accounts.
func (c *cache) unlessCached(prefix, name string, cached func(*directory) bool) ([]byte, error) {
	c.RLock()
	known := cached(c.dir) || !c.dir.partial
	c.RUnlock()
	if known || name == "" || len(name) > MaxAccessKey { // no valid name is longer than an access key id
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	value, err := c.replica.Get(ctx, kv.Control, []byte(prefix+name))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	}
	return value.Data, unreadable(err)
}

// key returns an access key, or the zero value.
func (c *cache) key(id string) (k keyRecord, err error) {
	value, err := c.unlessCached(rowKey, id, func(d *directory) bool { k = d.keys[id]; return k.ID != "" })
	if value != nil {
		err = unreadable(schema.Decode(value, &k))
	}
	return k, err
}

// credential returns the credential of a key, or false if the key cannot be used. See Service.secret for load.
func (c *cache) credential(k keyRecord, load bool) (held heldCredential, ok bool, err error) {
	look := func(d *directory) { held, ok = d.creds[k.ID] }
	if !load && !c.ifCovered(k.Account, look) {
		var now keyRecord
		err = c.peekRows(func(d *directory) { look(d); now = d.keys[k.ID] },
			rowAccount+k.Account, kinds[KindUser].row+k.Account+k.User, rowKey+k.ID)
		// Defer loading the account until the key's use is recorded, after its signature has been checked.
		held.Principal.usage = [2]*usage{{load: func() Principal {
			loaded, _, _ := c.credential(k, true) // an error loses only the time of this use
			return loaded.Principal
		}}}
		load = now.ID != "" && now.User != k.User // the user was renamed just now
	}
	if load {
		err = c.read(k.Account, look)
	}
	return held, ok, err
}

// ownedBy returns the id of the account whose root has the given name, or "".
func (c *cache) ownedBy(name string) (id string, err error) {
	value, err := c.unlessCached(rowOwner, name, func(d *directory) bool { id = d.owners[name]; return id != "" })
	// At most one of the two is non-empty.
	return id + string(value), err
}

// organization implements Service.Organization.
func (c *cache) organization(account string) (string, error) {
	var root, owned string
	value, err := c.unlessCached(rowOwner, account, func(d *directory) bool {
		root, owned = d.root.Account, d.owners[account]
		return d.covers(account)
	})
	// Only CreateAccount names a root after its account, and a root cannot be renamed.
	if account != "" && (account == root || account == owned || account == string(value)) {
		return "o-" + root, nil
	}
	return "", err
}

// accountIDs returns the ids of the first n accounts after an id, in ascending order.
func (c *cache) accountIDs(after string, n int) (ids []string, err error) {
	if c.ifComplete(func(d *directory) { ids = slices.Collect(maps.Keys(d.accounts)) }) {
		ids = slices.DeleteFunc(ids, func(id string) bool { return id <= after })
		slices.Sort(ids)
		return ids[:min(n, len(ids))], nil
	}
	err = c.view(func(_ context.Context, v kv.View) error {
		it := v.Scan(kv.ScanOptions{Lower: accountRow(after + "\x00"), Upper: keys.PrefixEnd([]byte(rowAccount))})
		for ok := it.First(); ok && len(ids) < n; ok = it.Next() {
			ids = append(ids, string(it.Key()[len(rowAccount):]))
		}
		return it.Close()
	})
	return ids, err
}

// checkAccountQuota returns an error if there are MaxAccounts accounts.
func (c *cache) checkAccountQuota() error {
	n := 0
	if !c.ifComplete(func(d *directory) { n = len(d.accounts) }) {
		ids, err := c.accountIDs("", MaxAccounts)
		n = len(ids)
		if err != nil {
			return err
		}
	}
	if n >= MaxAccounts {
		return overQuota("Accounts", MaxAccounts)
	}
	return nil
}
