package repair

import (
	"context"
	"time"
)

func (r *Repairer) AuditDue(ctx context.Context) error            { return r.auditDue(ctx) }
func (r *Repairer) CollectOrphansIfDue(ctx context.Context) error { return r.collectOrphansIfDue(ctx) }

func (r *Repairer) SetStarted(at time.Time) { r.started = at }
