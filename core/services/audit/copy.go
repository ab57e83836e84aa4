package audit

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"time"
)

// Cluster connects the nodes that replicate each other's audit logs. *cluster.Node implements it.
type Cluster interface {
	// ID returns the id of this node.
	ID() string
	// AuditHolders returns the nodes that may hold the copy of this node's audit log, in order of preference. It
	// returns none if no copy is needed, as on a single server.
	AuditHolders() []string
	// Membership reports whether another node is a member of the cluster, and whether it responds.
	Membership(node string) (member, up bool)
	// ServeAuditCopies registers serve as the handler for CallAudit requests from other nodes.
	ServeAuditCopies(serve func(ctx context.Context, request []byte) ([]byte, error))
	CallAudit(ctx context.Context, node string, request []byte) ([]byte, error)
}

// operation is the message type. The values are part of the wire format.
type operation string

const (
	opList     operation = "list"      // remove the files that are not in Files; respond with the sizes of the others
	opWrite    operation = "write"     // append the Data of Files
	opComplete operation = "complete"  // the copy has all records up to Time
	opDrop     operation = "drop"      // another node has the copy now
	opCopiedAt operation = "copied-at" // respond with the Time of the last opComplete
	opHandOver operation = "hand-over" // the receiver is about to be removed, and must replicate its records now
)

// message is a request or a response about the copy of a node's audit log. It is encoded by gob, which passes the
// records through without looking at them.
type message struct {
	Op        operation
	Node, Log string
	Files     []fileState
	Time      time.Time
}

// fileID identifies a file within a log.
type fileID struct {
	Account, Allotment string
	Number             int64
}

func (f *file) id() fileID { return fileID{f.allotment.account.name, f.allotment.name, f.number} }

// fileState describes a file in a message. Data, if there is any, follows the first Size bytes.
type fileState struct {
	ID              fileID
	Size, Delivered int64
	Data            []byte
}

func (m *message) encode() ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(m)
	return b.Bytes(), err
}

func (t *Trail) call(ctx context.Context, node string, request message) (response message, err error) {
	data, err := request.encode()
	if err == nil {
		data, err = t.cfg.Cluster.CallAudit(ctx, node, data)
	}
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(data)).Decode(&response)
	}
	return response, err
}

func (t *Trail) serve(ctx context.Context, request []byte) (_ []byte, err error) {
	var m, response message
	if err := gob.NewDecoder(bytes.NewReader(request)).Decode(&m); err != nil {
		return nil, err
	}
	if m.Op == opHandOver {
		err = t.replicate(ctx, true)
	} else {
		response, err = t.copies.serve(&m)
	}
	if err != nil {
		return nil, err
	}
	return response.encode()
}

func (t *Trail) holders() []string {
	if t.cfg.Cluster == nil {
		return nil
	}
	return t.cfg.Cluster.AuditHolders()
}

// replicate adopts the records of removed nodes, and brings the copy of this node's logs up to date. A node that is
// leaving also adopts the records of the nodes that do not respond, because those nodes cannot make another copy.
func (t *Trail) replicate(ctx context.Context, leaving bool) error {
	unlock, err := acquire(ctx, t.copying)
	if err != nil {
		return err
	}
	defer unlock()
	for _, node := range t.copies.nodes() {
		if member, up := t.cfg.Cluster.Membership(node); !member || leaving && !up {
			err = errors.Join(err, t.copies.moveTo(ctx, node, t.logs()))
		}
	}
	if err = errors.Join(err, t.copyToHolder(ctx)); err != nil {
		return fmt.Errorf("audit: copy: %w", err)
	}
	return nil
}

// copyToHolder replicates the logs to the first candidate node that accepts them, and tells the later candidates to
// drop their copies.
func (t *Trail) copyToHolder(ctx context.Context) (failed error) {
	began, holders := time.Now(), t.holders()
	for i, holder := range holders {
		if err := t.copyTo(ctx, holder, began); err != nil {
			failed = errors.Join(failed, fmt.Errorf("to node %s: %w", holder, err))
			continue
		}
		for _, other := range holders[i+1:] {
			_, _ = t.call(ctx, other, message{Op: opDrop, Node: t.cfg.Cluster.ID()}) // repeated with the next copy
		}
		failed = nil
		break
	}
	if failed == nil {
		t.copied.Store(began.UnixNano())
	}
	return failed
}

func (t *Trail) copyTo(ctx context.Context, holder string, began time.Time) error {
	self := t.cfg.Cluster.ID()
	for name, l := range t.logs() {
		err := l.send(func(op operation, files []fileState) (message, error) {
			return t.call(ctx, holder, message{Op: op, Node: self, Log: name, Files: files})
		})
		if err != nil {
			return err
		}
	}
	_, err := t.call(ctx, holder, message{Op: opComplete, Node: self, Time: began})
	return err
}

// send lists the log's files to the node that holds its copy, and sends the bytes that are missing there, in batches.
func (l *Log) send(call func(operation, []fileState) (message, error)) error {
	var files []*file
	var states []fileState
	l.mu.Lock()
	for _, f := range l.files() {
		if f.size > 0 {
			files = append(files, f)
			states = append(states, fileState{ID: f.id(), Size: f.size, Delivered: f.delivered})
		}
	}
	l.mu.Unlock()
	have, err := call(opList, states)
	if err != nil {
		return err
	}
	if len(have.Files) != len(files) {
		return fmt.Errorf("the response has %d of %d files", len(have.Files), len(files))
	}
	var batch []fileState
	size := 0
	for i, state := range states {
		if from := have.Files[i].Size; from < state.Size && l.reachable(files[i].path) {
			if state.Data, err = l.read(files[i], from, state.Size); err != nil {
				return err
			}
			state.Size = from
			batch, size = append(batch, state), size+len(state.Data)
		}
		if size >= maxFile || size > 0 && i == len(states)-1 {
			if _, err := call(opWrite, batch); err != nil {
				return err
			}
			batch, size = nil, 0
		}
	}
	return nil
}

// files returns the files of all accounts. The caller holds l.mu.
func (l *Log) files() (all []*file) {
	for _, a := range l.accounts {
		all = append(all, a.files()...)
	}
	return all
}

// HandOver returns when another node, which is about to be removed, has copied all records that it has.
func (t *Trail) HandOver(ctx context.Context, node string) error {
	if len(t.holders()) == 0 {
		return nil
	}
	_, err := t.call(ctx, node, message{Op: opHandOver})
	return err
}

// CopiedAt returns the time up to which node's records have a copy on a reachable node, or zero if there is no such
// copy.
func (t *Trail) CopiedAt(ctx context.Context, node string) time.Time {
	request := message{Op: opCopiedAt, Node: node}
	newest, _ := t.copies.serve(&request) // a holder that fails is like one without a copy
	for _, holder := range t.holders() {
		if response, err := t.call(ctx, holder, request); err == nil && response.Time.After(newest.Time) {
			newest = response
		}
	}
	return newest.Time
}

// CopyAge returns for how long no copy of this node's logs has been completed, or 0 if no copy is needed.
func (t *Trail) CopyAge() time.Duration {
	if len(t.holders()) == 0 {
		return 0
	}
	return time.Since(time.Unix(0, t.copied.Load()))
}

// Lookup returns a page of the management records of this node, and of its copies of unreachable nodes.
func (t *Trail) Lookup(ctx context.Context, q Query) (p Page, err error) {
	var logs []*Log
	for _, node := range t.copies.nodes() {
		_, up := t.cfg.Cluster.Membership(node)
		if l := t.copies.management(node); l != nil && !up {
			logs = append(logs, l)
		}
	}
	for _, l := range append(logs, t.Management) { // last, because it may adopt the files of the others meanwhile
		other, err := l.Lookup(ctx, q)
		if err != nil {
			return p, err
		}
		p.merge(other, q.Limit)
	}
	return p, nil
}
