package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
)

type result string

const (
	passed      result = "passed"
	failed      result = "FAILED"
	timedOut    result = "TIMED OUT"
	interrupted result = "interrupted" // by the user, so neither a pass nor a failure
)

func (r result) isFailure() bool { return r == failed || r == timedOut }

// attempt is one run of a suite.
type attempt struct {
	Suite      string    `json:"suite"`
	Result     result    `json:"result"`
	Commit     string    `json:"commit"`
	Seed       uint32    `json:"seed"`
	Started    time.Time `json:"started"`
	Seconds    float64   `json:"seconds"`
	CPUSeconds float64   `json:"cpu_seconds"` // without daemons and their children, such as guests
	Inputs     string    `json:"inputs"`      // see source.inputs
	Log        string    `json:"log"`
	Repeat     string    `json:"repeat,omitempty"` // the shell command that repeats a failure
}

// record is the path of an append-only file with one attempt on each line, as JSON.
type record string

func (r record) read() ([]attempt, error) {
	data, err := os.ReadFile(string(r))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var attempts []attempt
	for line := range bytes.Lines(data) {
		var a attempt
		if err := json.Unmarshal(line, &a); err != nil {
			return nil, fmt.Errorf("%s:%d: %w; repair or delete that line", r, len(attempts)+1, err)
		}
		attempts = append(attempts, a)
	}
	return attempts, nil
}

func (r record) append(a attempt) error {
	f, err := os.OpenFile(string(r), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	encoder := json.NewEncoder(f)
	encoder.SetEscapeHTML(false) // so that the command can be copied
	return errors.Join(encoder.Encode(a), f.Close())
}
