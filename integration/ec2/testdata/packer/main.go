// Command packer-ebs runs the amazon-ebs builder from Packer's plugin, with a template read from standard input.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/hashicorp/packer-plugin-amazon/builder/ebs"
	"github.com/hashicorp/packer-plugin-sdk/packer"
)

func main() {
	if err := build(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func build() error {
	var template map[string]any
	if err := json.NewDecoder(os.Stdin).Decode(&template); err != nil {
		return err
	}
	b := &ebs.Builder{}
	if _, _, err := b.Prepare(template); err != nil {
		return err
	}
	ui := &packer.BasicUi{Reader: os.Stdin, Writer: os.Stdout, ErrorWriter: os.Stdout}
	image, err := b.Run(context.Background(), ui, &packer.DispatchHook{})
	if err == nil {
		fmt.Println(image.Id())
	}
	return err
}
