package cmdline

import (
	"cmp"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/contexts"
)

// EnvironmentFlags returns the flags that can also be set with KEELSON_* and ETCDCTL_* variables.
func EnvironmentFlags() []string {
	return []string{"context", "endpoints", "cacert", "cert", "key", "insecure-skip-tls-verify", "user", "password",
		"command-timeout", "dial-timeout"}
}

// VariableName returns the name of the environment variable for a flag.
func VariableName(prefix, name string) string {
	return prefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// Variable returns the name and the value of the variable that sets a flag. KEELSON_* takes precedence over ETCDCTL_*.
func Variable(flag string, getenv func(string) string) (name, value string) {
	name = VariableName("KEELSON_", flag)
	if getenv(name) == "" {
		name = VariableName("ETCDCTL_", flag)
	}
	return name, getenv(name)
}

// ApplyEnvironment sets the flags that are not on the command line from the environment and from a context. A context
// that the user names overrides the variables; the current context only fills in what they leave unset.
func ApplyEnvironment(c *cobra.Command, getenv func(string) string) error {
	saved, named, err := chooseContext(c, getenv)
	if err != nil {
		return err
	}
	for _, name := range EnvironmentFlags() {
		f := c.Flags().Lookup(name)
		if f == nil || f.Changed {
			continue
		}
		if name == "password" && strings.Contains(c.Flag("user").Value.String(), ":") {
			continue // the user is given as NAME:PASSWORD
		}
		source, value := Variable(name, getenv)
		if own, ok := saved[name]; ok && (named || value == "") {
			source, value = "the context's "+name, own
		}
		if value == "" {
			continue
		}
		err := f.Value.Set(value)
		switch {
		case err != nil && strings.HasPrefix(source, "ETCDCTL_") && strings.HasSuffix(name, "-timeout"):
			// etcdctl runs in spite of such a value, so this is only a warning.
			c.PrintErrf("%s is ignored: %v\n", source, err)
		case err != nil:
			return UsageErrorf("%s=%s: %w", source, value, err)
		}
	}
	return nil
}

// chooseContext returns the values of the context that applies, by flag name, or nil if none does. named reports
// whether --context or KEELSON_CONTEXT chose it. The current context does not apply if a flag or a variable names the
// servers, because its user and its certificate are not meant for them.
func chooseContext(c *cobra.Command, getenv func(string) string) (values map[string]string, named bool, err error) {
	flag := c.Flags().Lookup("context")
	if flag == nil {
		return nil, false, nil
	}
	name := flag.Value.String()
	if flag.Changed && name == "" {
		return nil, false, UsageErrorf("--context is empty: give a name that \"keelson context list\" prints")
	}
	if name == "" && (c.Flags().Changed("endpoints") || c.Flags().Changed("discovery-srv")) {
		return nil, false, nil
	}
	name = cmp.Or(name, getenv("KEELSON_CONTEXT"))
	_, endpoints := Variable("endpoints", getenv)
	_, domain := Variable("discovery-srv", getenv)
	if name == "" && (endpoints != "" || domain != "") {
		return nil, false, nil
	}
	file, err := contexts.Load()
	if err != nil || name == "" && file.Current == "" {
		return nil, false, err
	}
	saved, err := file.Get(cmp.Or(name, file.Current))
	if err != nil {
		return nil, false, UsageErrorf("%w", err)
	}
	return map[string]string{
		"endpoints":                strings.Join(saved.Endpoints, ","),
		"cacert":                   saved.CACert,
		"cert":                     saved.Cert,
		"key":                      saved.Key,
		"insecure-skip-tls-verify": strconv.FormatBool(saved.SkipVerify),
		"user":                     saved.User,
	}, name != "", nil
}

// ExportEnvironment passes what ApplyEnvironment has set to etcdctl, as ETCDCTL_* variables.
func ExportEnvironment(c *cobra.Command) error {
	for _, name := range EnvironmentFlags() {
		f := c.Flags().Lookup(name)
		if f.Changed || name == "context" {
			continue
		}
		variable, value := VariableName("ETCDCTL_", name), f.Value.String()
		err := os.Unsetenv(variable)
		if value != f.DefValue {
			if name == "endpoints" {
				value = value[1 : len(value)-1] // without the brackets of a list
			}
			err = os.Setenv(variable, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
