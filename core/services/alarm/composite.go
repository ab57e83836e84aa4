package alarm

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	maxChildren, maxParents = 100, 150 // as in AWS
	// maxAncestors limits the search for a cycle.
	maxAncestors = 500
)

// Composite derives the state of an alarm from the states of others.
type Composite struct {
	Rule string
	// Suppressor is the name or ARN of an alarm. While that is in the state ALARM, actions are held back. They also are
	// held for Wait seconds after a state change, and for Extension seconds after the suppressor has left ALARM.
	Suppressor      string   `json:",omitempty"`
	Wait, Extension int      `json:",omitempty"`
	Children        []string // sorted names of the alarms in Rule and Suppressor; set by Service.Resolve
}

// Suppression explains why a composite alarm holds its actions back.
type Suppression struct {
	By    string    // WaitPeriod, Alarm or ExtensionPeriod
	Until time.Time // end of the wait or extension period
	From  State     // the state before the change whose actions are held back, if there is such a change
}

const bySuppressor = "Alarm"

func inSeconds(n int) time.Time { return time.Now().Add(time.Duration(n) * time.Second) }

// hold defers the actions of a state change, and starts the wait period unless the suppressor is already active.
func (s *Suppression) hold(from State, c *Composite) {
	s.From = from
	if s.By != bySuppressor {
		s.By, s.Until = "WaitPeriod", inSeconds(c.Wait)
	}
}

func (s *Service) nameIn(account, nameOrARN string) string {
	return strings.TrimPrefix(nameOrARN, s.ARN(account, ""))
}

// Resolve checks c, and sets its children if it is valid.
func (s *Service) Resolve(account string, c *Composite) error {
	names := map[string]bool{}
	// Evaluate the rule only to check its syntax and collect the names.
	_, err := evaluateRule(c.Rule, func(name string) State {
		names[s.nameIn(account, name)] = true
		return OK
	})
	switch {
	case err != nil:
		return err
	case len(names) > maxChildren:
		return invalid("The AlarmRule may refer to at most %d alarms.", maxChildren)
	case min(c.Wait, c.Extension) < 0:
		return invalid("The periods of an ActionsSuppressor must not be negative.")
	case c.Suppressor != "":
		names[s.nameIn(account, c.Suppressor)] = true
	}
	c.Children = slices.Sorted(maps.Keys(names))
	return nil
}

// Parents returns the sorted names of the composite alarms that refer to an alarm.
func Parents(v kv.View, account, name string) (parents []string, _ error) {
	// A reference row is named child, NUL, parent.
	for row, err := range references.List(v, account, table.Range{Prefix: name + "\x00"}) {
		if err != nil {
			return nil, err
		}
		parents = append(parents, row.Name[len(name)+1:])
	}
	return parents, nil
}

func (s *Service) eachParent(ctx context.Context, child id, f func(id)) error {
	return s.Tables().View(ctx, func(v kv.View) error {
		parents, err := Parents(v, child.account(), child.name())
		for _, name := range parents {
			f(id(child.account() + name))
		}
		return err
	})
}

// putReferences replaces the references of an alarm to its children. old and next may be nil.
func putReferences(tx table.Tx, name string, old, next *Composite) error {
	before, after := opt.Value(old).Children, opt.Value(next).Children
	for _, child := range before {
		if !slices.Contains(after, child) {
			if err := references.Delete(tx, child+"\x00"+name); err != nil {
				return err
			}
		}
	}
	for _, child := range after {
		if !slices.Contains(before, child) {
			if err := addReference(tx, name, child); err != nil {
				return err
			}
		}
	}
	return checkCycle(tx, name, after)
}

func addReference(tx table.Tx, parent, child string) error {
	if a, err := Load(tx, child); a == nil {
		return cmp.Or(err, invalid("Could not save the composite alarm: the alarm %s does not exist.", errs.Clip(child)))
	}
	if parents, err := Parents(tx.View, tx.Account, child); err != nil || len(parents) >= maxParents {
		return cmp.Or(err, invalid("At most %d composite alarms may refer to the alarm %s.", maxParents, child))
	}
	return references.Put(tx, child+"\x00"+parent, &struct{}{})
}

// checkCycle walks up from the named alarm through its parents, and returns an error if it reaches one of children.
func checkCycle(tx table.Tx, name string, children []string) error {
	seen := map[string]bool{}
	for todo := []string{name}; len(todo) > 0 && len(children) > 0; todo = todo[1:] {
		switch {
		case seen[todo[0]]:
			continue
		case slices.Contains(children, todo[0]):
			return invalid("The alarm %s would depend on itself.", name)
		case len(seen) > maxAncestors:
			return invalid("More than %d composite alarms depend on the alarm %s.", maxAncestors, name)
		}
		parents, err := Parents(tx.View, tx.Account, todo[0])
		if err != nil {
			return err
		}
		seen[todo[0]], todo = true, append(todo, parents...)
	}
	return nil
}

// reconcileComposite makes at most one change to a composite alarm. That commit triggers the next call.
func (s *Service) reconcileComposite(ctx context.Context, key id) (result controller.Result, err error) {
	err = s.Tables().Update(ctx, key.account(), func(tx table.Tx) error {
		a, err := Load(tx, key.name())
		if a == nil || a.Composite == nil {
			return err
		}
		states := map[string]State{}
		for _, name := range a.Composite.Children {
			child, err := alarms.Get(tx.View, a.Account, name)
			if err != nil {
				return err
			}
			// The child may be gone: Auto Scaling deletes its own alarms.
			states[name] = cmp.Or(opt.Value(child).State, Insufficient)
		}
		result.AgainAfter, err = a.planComposite(tx, func(name string) State {
			return states[s.nameIn(a.Account, name)]
		})
		return err
	})
	return result, err
}

// planComposite plans the next change of a composite alarm, or returns the time until that change.
func (a *Alarm) planComposite(tx table.Tx, stateOf func(string) State) (time.Duration, error) {
	c, s, to := a.Composite, &a.Suppression, Status{State: OK, Reason: "The rule is false."}
	holds, err := evaluateRule(c.Rule, stateOf)
	if err != nil {
		return 0, err
	} else if holds {
		to = Status{State: InAlarm, Reason: "The rule is true."}
	}
	if raised := slices.IndexFunc(c.Children, func(name string) bool { return stateOf(name) == InAlarm }); raised >= 0 {
		to.Reason += " The alarm " + c.Children[raised] + " is in the state ALARM."
	}
	// young is the time until the state may change again; left is the rest of the wait or extension period.
	young, left := minStateAge-time.Since(a.Changed), time.Until(s.Until)
	switch suppressed := stateOf(c.Suppressor) == InAlarm; {
	case to.State != a.State && young > 0 && a.State != Insufficient:
		return young, nil
	case to.State != a.State:
		return 0, planTransition(tx, a, to)
	case suppressed && s.By != bySuppressor:
		s.By = bySuppressor
	case suppressed, s.By == "":
		return 0, nil
	// The suppressor has just left ALARM.
	case s.By == bySuppressor:
		s.By, s.Until = "ExtensionPeriod", inSeconds(c.Extension)
	case left > 0 && c.Suppressor != "":
		return left, nil
	// The suppression is over, so release any held actions.
	default:
		if s.From != "" {
			if err := planActions(tx, a, s.From); err != nil {
				return 0, err
			}
		}
		*s = Suppression{}
	}
	return 0, alarms.Put(tx, a.Name, a)
}
