package health

import "fmt"

// Volumes counts the EBS volumes that would be lost with their host. Volumes in Ceph depend on no host.
type Volumes struct {
	SingleCopy  int  `json:"singleCopy"`  // they are meant to have one copy
	Degraded    int  `json:"degraded"`    // they are mirrored, but have only one good copy now
	AnyMirrored bool `json:"anyMirrored"` // some volume has two good copies
	// NoDefault indicates that the region predates redundancy by default, and that its operator has made no choice.
	NoDefault bool `json:"noDefault,omitempty"`
}

// volumes limits the verdict on a cluster that otherwise tolerates a failure. Volumes that are meant to have one copy
// change only the summary: no repair would ever clear an alert about them.
func (a *assessment) volumes() {
	v := a.Records.Volumes
	a.Verdict.Volumes = v
	if v == nil || a.Tolerates == 0 || a.Summary != tolerance(a.Tolerates) {
		return
	}
	if v.AnyMirrored {
		a.Tolerates, a.Summary = 1, tolerance(1)
	}
	const list = "aureole admin volume unprotected"
	switch {
	case v.Degraded > 0:
		a.Tolerates = 0
		a.Summary = fmt.Sprintf("Do not stop any host yet: %d mirrored volumes have only one good copy; see %s.",
			v.Degraded, list)
	case v.SingleCopy > 0:
		a.Summary = fmt.Sprintf("Requests survive the failure of a node, but %d volumes have a single copy and fail "+
			"with their host; see %s.", v.SingleCopy, list)
		if v.NoDefault {
			a.Summary += " To mirror new volumes, run aureole admin volume map default auto."
		}
	}
}

func tolerance(nodes int) string {
	if nodes == 1 {
		return "Any one node may fail."
	}
	return fmt.Sprintf("Any %d nodes may fail.", nodes)
}
