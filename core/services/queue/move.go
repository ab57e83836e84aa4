package queue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/queue/spool"
)

// moves holds the latest message move tasks of each dead-letter queue, the newest first. Only the newest can be
// running.
var moves = table.Table[[]Move]{Prefix: "queue.m", Authority: moveAuthority}

// MaxMoves is how many tasks of a queue are kept.
const MaxMoves = 10

// Running is the status of a task that has not ended.
const Running = "RUNNING"

// Move is a task that moves messages out of a dead-letter queue.
type Move struct {
	ID              string
	Destination     string // an ARN; if empty, each message goes back to its previous queue
	Rate            *int   // messages per second
	Author          iam.Author
	Started         time.Time
	Status, Failure string
	Moved, ToMove   int64 // Moved is written after the messages, so a crash can leave it too low
}

// NoResource returns the error for a move task parameter that names a nonexistent queue.
func NoResource(parameter string) error {
	return errs.New(errs.NotFound, "ResourceNotFoundException",
		"The resource that you specified for the %s parameter doesn't exist.", parameter)
}

// Moves returns the tasks of a queue, the newest first.
func (q *Queue) Moves(tx table.Tx) ([]Move, error) {
	all, err := moves.Load(tx, q.Name)
	return opt.Value(all), err
}

// StartMove starts a task with the Destination and the Rate of m, and returns its ID.
func (s *Service) StartMove(ctx context.Context, tx table.Tx, who iam.Principal, q *Queue, m Move) (string, error) {
	if n := opt.Or(m.Rate, 1); n < 1 || n > 500 {
		return "", InvalidParameter("MaxNumberOfMessagesPerSecond", n, "Must be between 1 and 500, if provided.")
	}
	if err := s.checkHasSources(tx, q); err != nil {
		return "", err
	}
	if m.Destination != "" {
		if _, err := s.destination(ctx, who, q, m.Destination); errors.Is(err, ErrNotFound) {
			return "", NoResource("DestinationArn")
		} else if err != nil {
			return "", err
		}
	}
	all, err := q.Moves(tx)
	if err != nil {
		return "", err
	}
	if len(all) > 0 && all[0].Status == Running {
		return "", Invalid("There is already a task running. Only one active task is allowed for a source queue arn " +
			"at a given time.")
	}
	// A sweep also returns the queue's depth.
	out, err := s.Spools.Do(ctx, &spool.Request{Spec: s.spec(q), Sweep: true})
	if err != nil {
		return "", err
	}
	m.ID, m.Author, m.Started = uuid.NewString(), who.Author(), time.Now()
	m.Status, m.ToMove = Running, out.Depth.Total()
	return m.ID, moves.Put(tx, q.Name, new(append([]Move{m}, all[:min(len(all), MaxMoves-1)]...)))
}

func (s *Service) checkHasSources(tx table.Tx, q *Queue) error {
	for row, err := range List(tx, table.Range{}) {
		if err != nil || row.Record.Redrive().Target == s.ARN(q.Ref) {
			return err
		}
	}
	return Invalid("Source queue must be configured as a Dead Letter Queue.")
}

// destination returns the queue whose ARN is name, after checking that who may move messages to it from the queue from.
func (s *Service) destination(ctx context.Context, who iam.Principal, from *Queue, name string) (*Queue, error) {
	if r, _ := s.ParseARN(name); r.Account != from.Account {
		return nil, ErrNotFound
	}
	to, err := s.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	if to.FIFO() != from.FIFO() || to.Name == from.Name {
		return nil, Invalid("The destination must be another queue of the same type as the source.")
	}
	_, err = s.cipher.Key(ctx, who, "kms:Decrypt", s.ARN(from.Ref), from.Settings[masterKey])
	return to, cmp.Or(s.authorize(ctx, who, "sqs:ReceiveMessage", from),
		s.authorize(ctx, who, "sqs:DeleteMessage", from), s.authorize(ctx, who, "sqs:SendMessage", to), err)
}

// changeMove changes a task, and returns it.
func (q *Queue) changeMove(tx table.Tx, id string, change func(*Move)) (*Move, error) {
	all, err := q.Moves(tx)
	i := slices.IndexFunc(all, func(m Move) bool { return m.ID == id })
	if i < 0 {
		return nil, cmp.Or[error](err, errs.New(errs.NotFound, "ResourceNotFoundException", "Task does not exist."))
	}
	change(&all[i])
	return &all[i], moves.Put(tx, q.Name, &all)
}

func (m *Move) end(status, failure string) {
	if m.Status == Running {
		m.Status, m.Failure, m.Author = status, failure, iam.Author{}
	}
}

// CancelMove cancels a task. A step that is in progress still moves its messages.
func (q *Queue) CancelMove(tx table.Tx, id string) (*Move, error) {
	m, err := q.changeMove(tx, id, func(m *Move) { m.end("CANCELLED", "") })
	if err == nil && m.Status != "CANCELLED" {
		err = Invalid("Only active tasks can be cancelled.")
	}
	return m, err
}

// move advances a queue's running message move task. Its commit triggers the next call.
func (s *Service) move(ctx context.Context, key string) (result controller.Result, err error) {
	var q *Queue
	var all []Move
	err = s.Tables.Update(ctx, refOf(key).Account, func(tx table.Tx) (err error) {
		if q, err = Load(tx, refOf(key).Name); q != nil {
			all, err = q.Moves(tx)
		}
		return err
	})
	if err != nil || len(all) == 0 || all[0].Status != Running {
		return result, err
	}
	// Compromise recovery can suspend the task.
	if controller.Suspended(ctx, q.Account, all[0].workName(q.Name)) {
		return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
	}
	began := time.Now()
	moved, done, failure := s.moveSome(ctx, q, &all[0])
	if IsTemporary(failure) && moved == 0 {
		return result, failure
	}
	err = s.Tables.Update(ctx, q.Account, func(tx table.Tx) error {
		_, err := q.changeMove(tx, all[0].ID, func(m *Move) {
			switch m.Moved += int64(moved); {
			case errors.Is(failure, ErrNotFound):
				m.end("FAILED", "AWS.SimpleQueueService.NonExistentQueue")
			case failure != nil && !IsTemporary(failure):
				m.end("FAILED", string(errs.ReasonOf(failure)))
			case done || m.Moved >= m.ToMove:
				m.end("COMPLETED", "")
			}
		})
		return err
	})
	// Sleep for the rest of the second, to keep the task's rate.
	return result, controller.Idle(ctx, func() error {
		controller.Sleep(ctx, time.Second-time.Since(began))
		return err
	})
}

// IsTemporary reports whether work in the background should be retried after an error.
func IsTemporary(err error) bool {
	return errs.OfServer(err) ||
		slices.Contains([]errs.Kind{errs.Unavailable, errs.Canceled, errs.Limit}, errs.KindOf(err))
}

// moveSome moves up to one second's worth of messages at the task's rate, with the permissions of the task's creator.
func (s *Service) moveSome(ctx context.Context, q *Queue, m *Move) (moved int, done bool, _ error) {
	who, err := s.IAM.Resume(ctx, m.Author)
	if err != nil {
		return 0, false, err
	}
	// routes maps a message's source queue to its destination. A move stops at the first unknown source, and reports it
	// as Unrouted.
	routes := map[string]spool.Spec{}
	for most := min(opt.Or(m.Rate, 2000), int(m.ToMove-m.Moved)); moved < most; {
		out, err := s.Spools.Do(ctx, &spool.Request{Spec: s.spec(q), Move: &spool.Move{Max: most - moved, To: routes}})
		if err != nil {
			return moved, false, err
		}
		moved += out.Moved
		switch {
		case !out.More:
			return moved, true, nil
		case out.Unrouted == nil:
		case m.Destination == "" && *out.Unrouted == "":
			return moved, false, errs.New(errs.Invalid, "CouldNotDetermineMessageSource", "")
		// The route was known, so its destination has just been purged or deleted.
		case routes[*out.Unrouted].ID != "":
			return moved, false, spool.ErrDropped
		default:
			to, err := s.destination(ctx, who, q, cmp.Or(m.Destination, *out.Unrouted))
			if err != nil {
				return moved, false, err
			}
			routes[*out.Unrouted] = s.spec(to)
		}
	}
	return moved, false, nil
}
