package repair

import "context"

func (r *Repairer) AuditDue(ctx context.Context) error            { return r.auditDue(ctx) }
func (r *Repairer) CollectOrphansIfDue(ctx context.Context) error { return r.collectOrphansIfDue(ctx) }
