package ec2source

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"

	"github.com/aureole-cloud/aureole/storage/datadir"
)

// stackName matches a valid stack name. Stack names become file names, so the check also prevents path traversal.
var stackName = regexp.MustCompile(`^[a-zA-Z][-a-zA-Z0-9]{0,127}$`)

// maxSavedBytes limits what a source can write to the local disk.
const maxSavedBytes = 256 << 20

// stacks saves the templates and the parameters of the source's stacks. It creates no stack, because that would make
// the copied resources a second time.
func (m *migration) stacks(ctx context.Context) {
	all, err := m.from.cloudFormation.List(ctx, "DescribeStacks", "Stacks", nil)
	if m.Stacks == "" { // ignore err: the source may lack CloudFormation
		for _, st := range all {
			m.run.Skip("stack", st.Text("StackName"), "save its template with --stacks")
		}
		return
	}
	m.check("stack", "all", err)
	left := maxSavedBytes
	m.each("stack", "StackName", all, func(st *node) error {
		name := st.Text("StackName")
		if !stackName.MatchString(name) {
			return errors.New("its name is not valid")
		}
		found, err := m.from.cloudFormation.Call(ctx, "GetTemplate", params{"StackName": name})
		if err != nil {
			return err
		}
		body := found.Text("TemplateBody")
		if left -= len(body); body == "" || left < 0 {
			return errors.New("its template is empty, or the templates have more than 256 MiB together")
		}
		if err := m.save(name+".template", []byte(body)); err != nil {
			return err
		}
		return m.save(name+".parameters.json", m.parametersOf(st))
	})
}

// parametersOf returns a stack's parameters as a JSON file for the AWS CLI.
func (m *migration) parametersOf(st *node) []byte {
	type parameter struct{ ParameterKey, ParameterValue string }
	all := []parameter{}
	for _, n := range st.List("Parameters") {
		p := parameter{n.Text("ParameterKey"), n.Text("ParameterValue")}
		// CloudFormation masks NoEcho parameters this way.
		if p.ParameterValue == "****" {
			m.run.Note("stack", st.Text("StackName"), "the source does not show the parameter "+p.ParameterKey)
			continue
		}
		all = append(all, p)
	}
	text, _ := json.MarshalIndent(all, "", "  ") // encoding strings cannot fail
	return append(text, '\n')
}

// save writes a file that only its owner can read, because templates may have secrets.
func (m *migration) save(name string, text []byte) error {
	if m.run.DryRun {
		return nil
	}
	if err := os.MkdirAll(m.Stacks, 0o700); err != nil {
		return err
	}
	return datadir.WriteFile(filepath.Join(m.Stacks, name), text, 0o600)
}
