package cmdline

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/keelson-db/keelson/internal/cli/terminal"
)

// printYAML prints a JSON value as a YAML document, with its fields in the same order and its numbers exact.
func (p *Printer) printYAML(value []byte) error {
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	node, err := yamlNode(d)
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	var text strings.Builder
	p.documents++
	if p.documents > 1 {
		text.WriteString("---\n")
	}
	e := yaml.NewEncoder(&text)
	e.SetIndent(2)
	if err := e.Encode(node); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return p.Text(text.String())
}

// yamlNode converts the next value of d.
func yamlNode(d *json.Decoder) (*yaml.Node, error) {
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	n := new(yaml.Node)
	switch token := token.(type) {
	case json.Number:
		n.Kind, n.Value = yaml.ScalarNode, token.String()
	case json.Delim:
		n.Kind = yaml.SequenceNode
		if token == '{' {
			n.Kind = yaml.MappingNode
		}
		for d.More() {
			child, err := yamlNode(d)
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, child)
		}
		_, err = d.Token()
	case string:
		if token == terminal.Escape(token) && token == strings.TrimLeft(token, " \t\n") {
			return n, n.Encode(token)
		}
		n.SetString(token)
		n.Style = yaml.DoubleQuotedStyle // only this style has escapes, and it keeps leading white space
	default:
		err = n.Encode(token)
	}
	return n, err
}
