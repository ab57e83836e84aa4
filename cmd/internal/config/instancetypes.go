package config

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/knadh/koanf/parsers/yaml"

	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
)

// LoadInstanceTypes returns the catalogue of instance types, with those in the operator's file, if there is one.
func (c *Config) LoadInstanceTypes() (*instancetype.Catalogue, error) {
	file := c.InstanceTypes
	if file == "" {
		return instancetype.New()
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("instance-types: %w", err)
	}
	fields, err := yaml.Parser().Unmarshal(text) // YAML includes JSON
	if err != nil {
		return nil, fmt.Errorf("instance-types: %s: %w", file, err)
	}
	plain, err := json.Marshal(fields)
	if err != nil {
		return nil, fmt.Errorf("instance-types: %s: %w", file, err)
	}
	more, err := instancetype.Parse(plain)
	if err != nil {
		return nil, fmt.Errorf("instance-types: %s: %w", file, err)
	}
	return instancetype.New(more...)
}
