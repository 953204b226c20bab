package config

import (
	"fmt"
	"strings"
)

// class is how Keelson treats a flag.
type class int

const (
	// supported: the flag has the effect that its help describes.
	supported class = iota
	// noEffect: the value is validated and ignored. A value other than the default causes a warning.
	noEffect
	// keelsonOnly: supported, but not a flag of etcd.
	keelsonOnly
)

// option is one row of the table of flags.
type option struct {
	class class
	value value
	name  string
	// def is the default as text. Defaults that depend on other flags are set later.
	def string
	// file is the path of the value in a config file, with dots between the levels. "" means the name of the flag, and "-"
	// that a file cannot set it.
	file string
	// help is one sentence for the usage text.
	help string
	// reason says why the flag has no effect.
	reason string
}

// section is a part of the table with its title in the help.
type section struct {
	title   string
	options []option
}

// filePath returns the path of the option in a config file, or "" if a file cannot set it.
func (o *option) filePath() string {
	switch o.file {
	case "":
		return o.name
	case "-":
		return ""
	}
	return o.file
}

// setting is an option with the state of its value. It implements flag.Value.
type setting struct {
	option
	text  string // as it was written
	given bool
	// canonical is the current value and initial is the default, both normalized so that they can be compared.
	canonical, initial string
	// misread holds the strings that etcd would read in place of text if it comes from a YAML file; see misreadings.
	misread []string
}

// newSetting stores the default of an option in its field.
func newSetting(o option) *setting {
	s := &setting{option: o}
	s.replace(o.def)
	s.initial = s.canonical
	return s
}

// String returns the value as it was written.
func (s *setting) String() string {
	if s == nil {
		return ""
	}
	return s.text
}

// Set parses a value into the field.
func (s *setting) Set(text string) (err error) {
	s.text = text
	s.setGiven(true)
	s.canonical, err = s.value.parse(text)
	return err
}

// replace stores a text that the caller knows to be valid. Unlike Set, it does not mark the flag as given.
func (s *setting) replace(text string) {
	s.text = text
	s.canonical, _ = s.value.parse(text)
}

func (s *setting) setGiven(given bool) {
	s.given = given
	if s.value.given != nil {
		*s.value.given = given
	}
}

// IsBoolFlag makes "--flag" mean "--flag=true".
func (s *setting) IsBoolFlag() bool { return s.value.kind == kindBool }

// changed reports whether the value differs from the default. Different spellings of a value are equal.
func (s *setting) changed() bool { return s.canonical != s.initial }

// isFlag reports whether the command line and the environment can set the option.
func (o *option) isFlag() bool { return !strings.Contains(o.name, ".") }

// invalidValueError returns the error of the flag package for an invalid value, for the other sources.
func invalidValueError(value, where string, err error) error {
	return fmt.Errorf("invalid value %q for %s: %w", value, where, err)
}
