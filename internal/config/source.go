package config

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// input holds a Config that is still being filled from the command line, the environment or a config file.
type input struct {
	config *Config
	raw    rawFlags
	// settings are bound to the fields of config and raw, in the order of the table.
	settings []*setting
	byName   map[string]*setting

	ignored []ignoredSetting
	removed []string // names of the removed settings that are enabled
}

// newInput returns an input with all defaults.
func newInput() *input {
	in := &input{config: new(Config), byName: map[string]*setting{}}
	for _, section := range append(table(in.config, &in.raw), section{options: fileOnly(in.config)}) {
		for _, o := range section.options {
			in.byName[o.name] = newSetting(o)
			in.settings = append(in.settings, in.byName[o.name])
		}
	}
	return in
}

func (in *input) warnf(format string, args ...any) { in.config.warnf(format, args...) }

// normalize runs after all sources are read. It replaces empty values that stand for the default, and resolves paths.
func (in *input) normalize(binaryName string, machine host) error {
	// Deployment templates often leave these values empty, and etcd's releases then use the default.
	for _, name := range []string{"auto-compaction-mode", "log-level", "log-format", "metrics"} {
		if s := in.byName[name]; s.text == "" {
			s.replace(s.def)
			s.setGiven(false)
		}
	}
	return in.resolvePaths(binaryName, machine)
}

// readSources reads the settings as etcd does: from the config file alone if there is one, otherwise from the command
// line and the environment, which must not both set the same flag.
func readSources(args, environ []string, machine host) (*input, error) {
	line, err := readCommandLine(args)
	if err != nil {
		return nil, err
	}
	vars := readEnvironment(environ)
	file := line.in.config.ConfigFile
	if file == "" {
		file = vars[envName("config-file")]
	}
	if file != "" {
		return readFileSource(file, line.givenFlags(), machine)
	}
	in := line.in
	if err := line.applyEnvironment(in, environ, vars); err != nil {
		return nil, err
	}
	if err := line.applyRemoved(in); err != nil {
		return nil, err
	}
	return in, line.applyAliases(in)
}

func readFileSource(path string, flags []string, machine host) (*input, error) {
	in := newInput()
	in.config.ConfigFile = path
	data, err := machine.readFile(path)
	if err != nil {
		return nil, fmt.Errorf("read config file: %w", err)
	}
	if err := in.fillFromFile(data); err != nil {
		return nil, fmt.Errorf("read config file %s: %w", path, err)
	}
	flags = slices.DeleteFunc(flags, func(name string) bool { return name == "config-file" })
	if len(flags) > 0 {
		in.warnf("The settings come from the config file %s alone; ignored from the command line: --%s.",
			path, strings.Join(flags, ", --"))
	}
	return in, nil
}

// commandLine is a parsed command line. Aliases, legacy and removed flags are not in the table.
type commandLine struct {
	flags   *flag.FlagSet
	in      *input
	aliases map[string]*setting
	legacy  map[string]*legacyFlag
	removed []*removedFlag
}

func readCommandLine(args []string) (*commandLine, error) {
	line := &commandLine{
		flags:   flag.NewFlagSet("keelson", flag.ContinueOnError),
		in:      newInput(),
		aliases: map[string]*setting{},
		legacy:  map[string]*legacyFlag{},
	}
	line.flags.SetOutput(io.Discard)
	line.flags.Usage = func() {}
	for _, s := range line.in.settings {
		if s.isFlag() {
			line.flags.Var(s, s.name, s.help)
		}
	}
	unused := newInput() // applyAliases sets the real fields
	for _, a := range aliases() {
		line.aliases[a.old] = &setting{option: option{value: a.valueIn(unused)}}
		line.flags.Var(line.aliases[a.old], a.old, "")
	}
	for _, name := range legacyFlags() {
		line.legacy[name] = &legacyFlag{}
		line.flags.Var(line.legacy[name], name, "")
	}
	for _, r := range removedSettings() {
		if !strings.Contains(r.name, ".") && line.in.byName[r.name] == nil {
			f := &removedFlag{removedSetting: r}
			line.removed = append(line.removed, f)
			line.flags.Var(f, r.name, "")
		}
	}
	if err := line.flags.Parse(args); errors.Is(err, flag.ErrHelp) {
		return nil, ErrHelp
	} else if err != nil {
		return nil, line.usageError(err)
	}
	if line.flags.NArg() > 0 {
		return nil, line.unexpectedArgument(args)
	}
	if line.in.raw.version {
		return nil, ErrVersion
	}
	return line, nil
}

// undefined is the start of the flag package's error for an unknown flag.
const undefined = "flag provided but not defined: -"

func (l *commandLine) usageError(err error) *UsageError {
	wrong := &UsageError{Err: err}
	if name, ok := strings.CutPrefix(err.Error(), undefined); ok {
		wrong.Unknown = strings.TrimPrefix(name, "-")
		if near := Nearest(wrong.Unknown, l.names()); near != "" {
			wrong.Suggestion = "--" + near
		}
	}
	return wrong
}

// names returns the names of the flags in the table.
func (l *commandLine) names() []string {
	var names []string
	for _, s := range l.in.settings {
		if s.isFlag() {
			names = append(names, s.name)
		}
	}
	return names
}

// unexpectedArgument returns the error for an argument that is neither a flag nor the value of one. It starts with
// etcd's text.
func (l *commandLine) unexpectedArgument(args []string) error {
	stray, hint := l.flags.Arg(0), "a value with blanks needs quotes, and a list has commas without blanks"
	if i := len(args) - l.flags.NArg(); i > 0 {
		before := l.in.byName[strings.TrimLeft(args[i-1], "-")]
		if _, err := strconv.ParseBool(stray); err == nil && before != nil && before.IsBoolFlag() {
			hint = fmt.Sprintf("write --%s=%s", before.name, stray)
		}
	}
	return fmt.Errorf("%q is not a valid flag: %s", stray, hint)
}

// givenFlags returns the flags on the command line in alphabetical order.
func (l *commandLine) givenFlags() []string {
	var names []string
	l.flags.Visit(func(f *flag.Flag) { names = append(names, f.Name) })
	return names
}

// applyAliases applies the aliases and adds warnings for legacy flags.
func (l *commandLine) applyAliases(in *input) error {
	for _, a := range aliases() {
		s := l.aliases[a.old]
		if !s.given {
			continue
		}
		if err := a.apply(in, s.text); err != nil {
			return err
		}
	}
	for _, name := range legacyFlags() {
		if l.legacy[name].given {
			in.warnf("--%s is a legacy flag of etcd and has no effect.", name)
		}
	}
	return nil
}

// envName returns the environment variable of a flag.
func envName(flagName string) string {
	return "ETCD_" + strings.ToUpper(strings.ReplaceAll(flagName, "-", "_"))
}

// readEnvironment returns the variables ETCD_* that are not empty. Of duplicate variables it returns the first, as
// os.Getenv does.
func readEnvironment(environ []string) map[string]string {
	vars := map[string]string{}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		if _, twice := vars[name]; !twice && value != "" && strings.HasPrefix(name, "ETCD_") {
			vars[name] = value
		}
	}
	return vars
}

// applyEnvironment sets the flags that are not on the command line. It processes the variables in the order of the
// environment, so that the messages are always the same.
func (l *commandLine) applyEnvironment(in *input, environ []string, vars map[string]string) error {
	byEnv := map[string]*flag.Flag{}
	l.flags.VisitAll(func(f *flag.Flag) { byEnv[envName(f.Name)] = f })
	onLine := l.givenFlags()
	for _, pair := range environ {
		name, _, _ := strings.Cut(pair, "=")
		value, pending := vars[name]
		if !pending {
			continue
		}
		delete(vars, name)
		f := byEnv[name]
		switch {
		case name == "ETCD_VERSION":
			// Container images set it to their own version.
			in.warnf("The environment variable ETCD_VERSION does not configure anything and is ignored.")
		case name == "ETCD_UNSUPPORTED_ARCH":
			// etcd requires it on some architectures; Keelson does not.
		case f == nil:
			l.unknownVariable(in, name, value)
		case slices.Contains(onLine, f.Name):
			return fmt.Errorf("conflicting environment variable is shadowed by corresponding command-line flag "+
				"(either unset environment variable or disable flag): %s and --%s", name, f.Name)
		default:
			if err := f.Value.Set(value); err != nil {
				return invalidValueError(value, name, err)
			}
		}
	}
	return nil
}

// unknownVariable notes a variable that belongs to no flag. Container images and Kubernetes set many variables with the
// prefix ETCD_, so only a name that is a single typo away from a flag counts as misspelled.
func (l *commandLine) unknownVariable(in *input, name, value string) {
	for _, known := range slices.Sorted(slices.Values(l.names())) {
		if editDistance(name, envName(known)) == 1 {
			in.ignored = append(in.ignored, ignoredSetting{
				what:   "environment variable " + name + " is unknown",
				advice: "did you mean " + envName(known) + "?",
				meant:  &l.in.byName[known].option,
				value:  value,
			})
			return
		}
	}
	in.warnf("The environment variable %s is not one that etcd knows and is ignored.", name)
}
