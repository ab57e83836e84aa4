package sqs

import (
	"context"
	"encoding/base64"
	"encoding/json"

	"github.com/aureole-cloud/aureole/awsapi/sqs/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/queue"
)

// taskHandle is the content of the field TaskHandle, which is JSON in base64, as in AWS.
type taskHandle struct {
	ID     string `json:"taskId"`
	Source string `json:"sourceArn"`
}

func (c call) handleOf(id string) *string {
	text, _ := json.Marshal(taskHandle{id, c.queues.ARN(c.ref)}) // encoding strings cannot fail
	return new(base64.StdEncoding.EncodeToString(text))
}

func parseHandle(text string) (h taskHandle, ok bool) {
	decoded, err := base64.StdEncoding.DecodeString(text)
	ok = err == nil && json.Unmarshal(decoded, &h) == nil
	return h, ok
}

// findSource loads a message move task's source dead-letter queue, which must belong to the caller, and requires
// permission on it.
func (s *service) findSource(ctx context.Context, r *awsjson.Request, source string, further ...string) (call, error) {
	ref, _ := s.queues.ParseARN(source)
	if ref.Account != r.Who.AccountID {
		// Treat another account's queue as nonexistent.
		ref = queue.Ref{}
	}
	c, err := s.find(ctx, r, ref, nil, further...)
	if err == nil && c.q == nil {
		err = queue.NoResource("SourceArn")
	}
	return c, err
}

func (s *service) findMoved(
	ctx context.Context, r *awsjson.Request, in *model.StartMessageMoveTaskRequest,
) (call, error) {
	return s.findSource(ctx, r, *in.SourceArn, "sqs:ReceiveMessage", "sqs:DeleteMessage")
}

func startMessageMoveTask(
	ctx context.Context, c call, in *model.StartMessageMoveTaskRequest,
) (*model.StartMessageMoveTaskResult, error) {
	id, err := c.queues.StartMove(ctx, c.Tx, c.Who, c.q,
		queue.Move{Destination: opt.Value(in.DestinationArn), Rate: in.MaxNumberOfMessagesPerSecond})
	return &model.StartMessageMoveTaskResult{TaskHandle: c.handleOf(id)}, err
}

func (s *service) findTask(
	ctx context.Context, r *awsjson.Request, in *model.CancelMessageMoveTaskRequest,
) (call, error) {
	h, ok := parseHandle(*in.TaskHandle)
	c, err := s.findSource(ctx, r, h.Source)
	if !ok {
		err = queue.Invalid("Value for parameter TaskHandle is invalid.")
	}
	return c, err
}

func cancelMessageMoveTask(
	_ context.Context, c call, in *model.CancelMessageMoveTaskRequest,
) (*model.CancelMessageMoveTaskResult, error) {
	h, _ := parseHandle(*in.TaskHandle)
	m, err := c.q.CancelMove(c.Tx, h.ID)
	return &model.CancelMessageMoveTaskResult{ApproximateNumberOfMessagesMoved: new(opt.Value(m).Moved)}, err
}

func (s *service) findTasks(
	ctx context.Context, r *awsjson.Request, in *model.ListMessageMoveTasksRequest,
) (call, error) {
	return s.findSource(ctx, r, *in.SourceArn)
}

func listMessageMoveTasks(
	_ context.Context, c call, in *model.ListMessageMoveTasksRequest,
) (*model.ListMessageMoveTasksResult, error) {
	n := opt.Or(in.MaxResults, 1)
	if n < 1 || n > queue.MaxMoves {
		return nil, queue.InvalidParameter("MaxResults", n, "Must be between 1 and 10, if provided.")
	}
	all, err := c.q.Moves(c.Tx)
	encode := func(m queue.Move) model.ListMessageMoveTasksResultEntry {
		e := model.ListMessageMoveTasksResultEntry{
			Status: &m.Status, SourceArn: in.SourceArn, DestinationArn: opt.NonZero(m.Destination),
			MaxNumberOfMessagesPerSecond: m.Rate, FailureReason: opt.NonZero(m.Failure),
			ApproximateNumberOfMessagesMoved: &m.Moved, ApproximateNumberOfMessagesToMove: &m.ToMove,
			StartedTimestamp: new(m.Started.UnixMilli()),
		}
		if m.Status == queue.Running {
			e.TaskHandle = c.handleOf(m.ID)
		}
		return e
	}
	return &model.ListMessageMoveTasksResult{Results: opt.Map(all[:min(n, len(all))], encode)}, err
}
