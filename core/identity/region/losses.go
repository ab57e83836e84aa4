package region

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/opt"
)

// Loss is something of a shared account that only one region has, and that a failover from that region would lose.
type Loss struct {
	Region   string `json:"region"`
	Resource string `json:"resource"`
	Reason   string `json:"reason"`
}

// Survey reports an account's resources that the peer lacks.
type Survey func(ctx context.Context, account string, found func(resource, reason string)) error

const (
	maxLossesPerSurvey = 100
	maxLosses          = 1000
	surveyTimeout      = 20 * time.Second
)

var lossesCall = Endpoint[struct{}, []Loss]{Name: "resources/losses"}

// AddSurvey registers a survey of resources that are not [Resources]. It must be called before [Service.Serve].
func (s *Service) AddSurvey(survey Survey) {
	if s != nil {
		s.surveys = append(s.surveys, survey)
	}
}

// Lag returns the reason of a [Loss] for a replicated resource, or "" if the peer has its version.
func (s *Service) Lag(ctx context.Context, r Resource, version string) string {
	synced, problem, err := s.Progress(ctx, r, version)
	if err != nil {
		return "unknown: " + explain(err)
	} else if synced {
		return ""
	}
	return cmp.Or(problem, "the latest changes are not replicated yet")
}

// ownLosses turns a failed survey into an entry, so that an incomplete list cannot look complete.
func (s *Service) ownLosses(ctx context.Context, account string) []Loss {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var surveys []Survey
	for _, service := range slices.Sorted(maps.Keys(s.resources)) {
		surveys = append(surveys, s.resources[service].Losses)
	}
	all := []Loss{}
	for _, survey := range append(surveys, s.surveys...) {
		n := 0
		err := survey(ctx, account, func(resource, reason string) {
			if n++; n <= maxLossesPerSurvey {
				all = append(all, Loss{s.cfg.Name, printable(resource), printable(reason)})
			}
		})
		if n > maxLossesPerSurvey {
			all = append(all, Loss{s.cfg.Name, fmt.Sprint(n-maxLossesPerSurvey, " more"), "not listed"})
		}
		if err != nil {
			all = append(all, Loss{s.cfg.Name, "unknown", "the list is incomplete: " + explain(err)})
		}
	}
	return all
}

func (s *Service) serveLosses(
	ctx context.Context, account string, _ *struct{}, _ io.Reader,
) (*[]Loss, io.ReadCloser, error) {
	if err := s.surveying.Acquire(ctx, 1); err != nil {
		return nil, nil, unavailable(err)
	}
	defer s.surveying.Release(1)
	return new(s.ownLosses(ctx, account)), nil, nil
}

// maxSurveys is how many accounts a node surveys at a time.
const maxSurveys = 4

// AddLosses completes a status with what a failover from either region would lose now. It reads all resources of the
// shared accounts.
func (s *Service) AddLosses(ctx context.Context, status *Status) {
	ctx, cancel := context.WithTimeout(ctx, 2*surveyTimeout)
	defer cancel()
	var surveying errgroup.Group
	surveying.SetLimit(maxSurveys)
	for i := range status.Accounts {
		if a := &status.Accounts[i]; status.Peer != nil && s.currentState().shares(a.ID) {
			surveying.Go(func() error {
				a.Losses = append(s.ownLosses(ctx, a.ID), s.peerLosses(ctx, status, a.ID)...)
				return nil
			})
		}
	}
	_ = surveying.Wait() // no function fails
}

func (s *Service) peerLosses(ctx context.Context, status *Status, account string) []Loss {
	peer := status.Peer.Name
	if status.Problem != "" {
		return []Loss{{peer, "unknown", "the region does not respond"}}
	}
	theirs, err := lossesCall.Call(ctx, s, account, nil, nil)
	if err != nil {
		return []Loss{{peer, "unknown", explain(err)}}
	}
	return opt.Map((*theirs)[:min(len(*theirs), maxLosses)], func(l Loss) Loss {
		return Loss{peer, printable(l.Resource), printable(l.Reason)}
	})
}
