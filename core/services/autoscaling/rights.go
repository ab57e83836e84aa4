package autoscaling

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

const (
	// ServiceName names Auto Scaling in the trust policy of its service-linked role.
	ServiceName = "autoscaling.amazonaws.com"

	roleSubject = "The service-linked role of Auto Scaling"
)

// linkedRole assumes the service-linked role, with which a group makes all its launches.
func (s *Service) linkedRole(ctx context.Context, account, suffix string) (ec2policy.Caller, error) {
	who, err := s.cfg.IAM.LinkedRoles.Assume(ctx, account, ServiceName, suffix)
	keys := ec2policy.Keys{"aws:requestedregion": {s.cfg.Region}}
	who.ContextKeys = iam.RequestKeys(keys)
	return ec2policy.Caller{Principal: who, Keys: keys}, err
}

// RoleARN returns the ARN of the service-linked role with a suffix, which may be empty.
func RoleARN(account, suffix string) string {
	path, name := iam.LinkedRoleName(ServiceName, suffix)
	return iam.KindRole.ARN(account, path, name)
}

// setRole changes the role of a group. As in AWS, the caller must be allowed to pass a role that has a suffix.
func (s *Service) setRole(ctx context.Context, e *edit, caller ec2policy.Caller, arn string) error {
	suffix, ok := strings.CutPrefix(arn, RoleARN(e.Account, "")+"_")
	switch {
	case arn == "" || arn == RoleARN(e.Account, e.RoleSuffix):
		return nil
	case arn == RoleARN(e.Account, ""):
		e.RoleSuffix = ""
		return nil
	case !ok || suffix == "":
		return Invalid("ServiceLinkedRoleARN must name a service-linked role of Auto Scaling in this account.")
	}
	if err := s.cfg.Policy.PassRole(ctx, caller, arn, ServiceName, nil); err != nil {
		return err
	}
	role, err := s.cfg.IAM.Role(ctx, e.Account, arn[strings.LastIndexByte(arn, '/')+1:])
	if err == nil && role.ARN != arn { // IAM ignores the case of a name, and policies do not
		err = Invalid("The role has the ARN %s.", role.ARN)
	}
	e.RoleSuffix = suffix
	return asInvalid("ServiceLinkedRoleARN is not valid. ", err)
}

// newLauncher validates and completes the launch settings l. The caller must be authorized to launch every
// configuration that they allow.
func (s *Service) newLauncher(ctx context.Context, e *edit, caller ec2policy.Caller, l Launcher) (Launcher, error) {
	l.Author = caller.Author()
	if l.Configuration != "" {
		var err error
		if e.draft == nil {
			err = useConfiguration(e.tx, l.Configuration)
		}
		if err == nil {
			err = s.dryRun(ctx, e.Group, caller, []choice{{Source: l.Source}})
		}
		return l, asInvalid("", err)
	}
	if x := l.Mixed; x != nil {
		if err := x.check(); err != nil {
			return l, err
		}
		l.Mixed = new(*x) // copy it, because the transaction may be retried
		l.Mixed.Overrides = make([]Override, max(len(x.Overrides), 1))
		copy(l.Mixed.Overrides, x.Overrides)
	}
	err := s.admitTemplates(ctx, e.Group, caller, &l)
	return l, asInvalid("You must use a valid fully-formed launch template. ", err)
}

func (s *Service) admitTemplates(ctx context.Context, g *Group, caller ec2policy.Caller, l *Launcher) (err error) {
	for _, t := range l.templates() {
		pinned, err := s.pin(ctx, g.Account, t.Source)
		if err != nil {
			return err
		}
		t.Unversioned = t.Unversioned || t.Version == ""
		t.Source = Source{"", pinned.TemplateID, pinned.TemplateName, cmp.Or(t.Version, "$Default")}
	}
	selected := 0
	for n, o := range opt.Value(l.Mixed).Overrides {
		if o.Selected, err = s.selectType(ctx, g, caller, l, o); o.Selected != "" {
			selected++
		}
		if err := cmp.Or(err, checkCount("sets of InstanceRequirements", selected, maxRequirements)); err != nil {
			return err
		}
		l.Mixed.Overrides[n] = o
	}
	all, err := s.choices(ctx, g.Account, l)
	if err != nil {
		return err
	}
	for _, c := range all {
		// Record the version that the dry run covers, so that checkVersion can skip it.
		c.from.Checked = c.Version
	}
	return s.dryRun(ctx, g, caller, all)
}

// dryRun returns an error unless a caller could launch each choice in each of a group's subnets.
func (s *Service) dryRun(ctx context.Context, g *Group, caller ec2policy.Caller, all []choice) error {
	if len(g.Reservations.IDs) > 0 { // only targeted Capacity Reservations need a permission of their own
		all = slices.Concat(all, g.withReservations(all))
	}
	err := checkCount("combinations of override, market and subnet", len(all)*len(g.Subnets), maxDryRuns)
	if err != nil {
		return err
	}
	for _, c := range all {
		for _, subnet := range g.Subnets {
			r, err := s.request(ctx, g, caller, c, subnet)
			if err != nil {
				return err
			}
			// A targeted reservation fits only one type and zone, so the other combinations are expected to be invalid.
			if err := s.cfg.Launch.Check(ctx, r); err != nil && !(c.targeted() && errs.KindOf(err) == errs.Invalid) {
				return err
			}
		}
	}
	return nil
}

// checkVersion returns an error unless a group may launch the version that $Latest or $Default stands for now. The
// service-linked role may pass any role, so permission to edit a launch template would otherwise allow privilege
// escalation. Launching an unchecked version must be permitted both for the principal who created it and for the one
// who selected it by changing the default or deleting a later version.
func (s *Service) checkVersion(ctx context.Context, g *Group, l *Launcher, all []choice) error {
	own := slices.DeleteFunc(slices.Clone(all), func(c choice) bool { return c.from != l })
	if len(own) == 0 {
		return nil
	}
	pinned := own[0].Source
	if !l.usesVersionAlias() || l.Checked == pinned.Version {
		return nil
	}
	t, version, err := s.cfg.Templates.Get(ctx, launchtemplate.Ref{Account: g.Account, ID: l.TemplateID}, l.Version)
	if err != nil {
		return err
	}
	if strconv.FormatInt(version.Number, 10) != pinned.Version {
		return errChanged // that commit causes another review
	}
	if err := s.checkAuthor(ctx, g, own, *cmp.Or(version.Author, &g.launcher().Author), "created"); err != nil {
		return err
	}
	chooser := t.DefaultBy
	if l.Version == "$Latest" {
		chooser = t.LatestBy
	}
	if chooser == nil {
		return nil
	}
	return s.checkAuthor(ctx, g, own, *chooser, "selected")
}

func (s *Service) checkAuthor(ctx context.Context, g *Group, own []choice, author iam.Author, verb string) error {
	caller, err := s.cfg.Policy.Resume(ctx, author)
	if err == nil {
		err = s.dryRun(ctx, g, caller, own)
	}
	if errs.KindOf(err) != errs.Denied {
		return err
	}
	who := fmt.Sprintf("The user or role that %s version %s of the launch template", verb, own[0].Version)
	_, message := launch.Explain(err, who)
	return Invalid("%s", message)
}

// usesVersionAlias reports whether a launcher uses the version $Latest or $Default.
func (l *Launcher) usesVersionAlias() bool { return strings.HasPrefix(l.Version, "$") }

// checkedVersions returns the numbers of the versions that a group may launch now, by their positions in
// Launcher.templates. A new version is checked right away, so that later launches work even if its author has been
// deleted by then.
func (s *Service) checkedVersions(ctx context.Context, g *Group) map[int]string {
	templates, checked := g.launcher().templates(), map[int]string{}
	if g.Deleting || !slices.ContainsFunc(templates, (*Launcher).usesVersionAlias) {
		return nil
	}
	all, err := s.choices(ctx, g.Account, g.launcher()) // the next launch reports any error
	for n, t := range templates {
		at := slices.IndexFunc(all, func(c choice) bool { return c.from == t })
		if err == nil && at >= 0 && s.checkVersion(ctx, g, t, all) == nil {
			checked[n] = all[at].Version
		}
	}
	return checked
}

// recordTerminations writes a group's terminations to the audit log, as calls of the service-linked role.
func (s *Service) recordTerminations(ctx context.Context, g *Group, instances []string) {
	if len(instances) == 0 {
		return
	}
	role, err := s.linkedRole(ctx, g.Account, g.RoleSuffix)
	if err != nil { // the record then names only the service
		role.Principal = iam.Principal{AccountID: g.Account, Service: ServiceName}
	}
	for _, id := range instances {
		ec2policy.RecordCall(ctx, role, "TerminateInstances", id, nil)
	}
}
