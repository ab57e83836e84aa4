package mysql

import (
	"context"
	"errors"
	"fmt"
	"strings"

	client "github.com/go-sql-driver/mysql"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// The reasons why the database cannot be used. For errors.Is, each is also kv.ErrUnavailable.
const (
	// ErrUnreachable means that the database did not respond in time, refused the login, or reported an error.
	ErrUnreachable = reason("the index database is unreachable")
	// ErrReadOnly means that the database refuses writes. Reads fail too, because a replica may be stale.
	ErrReadOnly = reason("the index database is read-only")
	// ErrEmpty means that the database, the table or a shard's head row is missing.
	ErrEmpty = reason("the index database is empty or incomplete")
	// ErrForeign means that the database was created with another cluster ID, number of shards or format.
	ErrForeign = reason("the index database belongs to another cluster")
	// ErrUnsafe means that a setting could lose an acknowledged commit or allow a stale read.
	ErrUnsafe = reason("the index database has unsafe settings")
	// ErrRolledBack means that a shard lacks commits that this Store has seen.
	ErrRolledBack = reason("the index database has lost commits")
)

type reason string

func (r reason) Error() string        { return string(r) }
func (r reason) Is(target error) bool { return target == kv.ErrUnavailable }

// Error numbers of MySQL.
const (
	codeDatabaseDenied  = 1044
	codeAccessDenied    = 1045
	codeUnknownDatabase = 1049
	codeUnknownColumn   = 1054
	codeUnknownTable    = 1146
	codeOptionPrevents  = 1290
	codeReadOnlyMode    = 1836
)

// ErrDenied comes together with ErrUnreachable if the database has refused the user or the password.
var ErrDenied = errors.New("the login was refused")

// ErrPartial accompanies ErrEmpty if a shard has its head row but lacks some other rows.
var ErrPartial = errors.New("rows are missing")

// classify turns an error of the driver into an error with a reason.
func classify(err error) error {
	if err == nil || errors.Is(err, kv.ErrUnavailable) || errors.Is(err, kv.ErrUnknownOutcome) {
		return err
	}
	var why error = ErrUnreachable
	if e, ok := errors.AsType[*client.MySQLError](err); ok {
		switch e.Number {
		case codeUnknownDatabase, codeUnknownTable:
			why = ErrEmpty
		case codeUnknownColumn:
			why = ErrForeign
		case codeOptionPrevents, codeReadOnlyMode:
			why = ErrReadOnly
		case codeAccessDenied, codeDatabaseDenied:
			why = fmt.Errorf("%w: %w", ErrUnreachable, ErrDenied)
		}
	}
	return fmt.Errorf("%w: %s", why, describe(err))
}

// describe returns the text of a driver's error without the statement that Vitess appends, which has users' data.
func describe(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "no response in time"
	}
	text := err.Error()
	for _, start := range []string{" (CallerID", "Sql:", "BindVars:", " during query", " near '"} {
		text, _, _ = strings.Cut(text, start)
	}
	return strings.ToValidUTF8(text[:min(len(text), 300)], "?")
}

// transient reports whether a failover could be the cause of a classified error.
func transient(err error) bool {
	return errors.Is(err, ErrUnreachable) && !errors.Is(err, ErrDenied) || errors.Is(err, ErrReadOnly) ||
		errors.Is(err, ErrRolledBack)
}
