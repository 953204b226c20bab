package clustercmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keelson-db/keelson/internal/cli/cmdline"
	"github.com/keelson-db/keelson/internal/cli/contexts"
)

// contextEntry is a context in the output for programs.
type contextEntry struct {
	Name    string `json:"name"`
	Current bool   `json:"current"`
	contexts.Context
}

func contextCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "context",
		Short: "Save and choose connections to clusters",
		Long: "A context is a name for the endpoints, certificates and user of a cluster. " +
			"Commands use the current context\n" +
			"unless flags or variables name other endpoints; --context or KEELSON_CONTEXT chooses one for a command.",
		Args: cmdline.RejectUnknownCommand,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	use := &cobra.Command{Use: "use NAME", Short: "Make a context the current one", Args: cmdline.ArgumentCount(1, 1)}
	list := &cobra.Command{Use: "list", Short: "Print the contexts", Args: cmdline.ArgumentCount(0, 0)}
	remove := &cobra.Command{Use: "remove NAME", Short: "Remove a context", Args: cmdline.ArgumentCount(1, 1)}
	c.AddCommand(
		contextAddCommand(),
		withContexts(use, useContext),
		withContexts(list, listContexts),
		withContexts(remove, removeContext),
	)
	return c
}

// withContexts turns c into a command that loads the file of contexts and calls act. Afterwards it warns if the current
// context is unusable or is overridden by a variable.
func withContexts(
	c *cobra.Command, act func(out *cmdline.Printer, f *contexts.File, args []string) error,
) *cobra.Command {
	return cmdline.PrintingCommand(c, func(out *cmdline.Printer, args []string) error {
		f, err := contexts.Load()
		if err != nil {
			return err
		}
		if err := act(out, f, args); err != nil || f.Current == "" {
			return err
		}
		if _, err := f.Get(f.Current); err != nil {
			fmt.Fprintf(c.ErrOrStderr(), "Warning: the current context cannot be used: %v\n", err)
		}
		for _, name := range []string{"KEELSON_CONTEXT", "KEELSON_ENDPOINTS", "ETCDCTL_ENDPOINTS"} {
			if value := os.Getenv(name); value != "" {
				fmt.Fprintf(c.ErrOrStderr(),
					"Warning: commands use %s=%s instead of the current context until you unset it.\n", name, value)
				break
			}
		}
		return nil
	})
}

// contextAdder holds the flags of "keelson context add".
type contextAdder struct {
	contexts.Context
	detect, replace bool
	root            string
}

func contextAddCommand() *cobra.Command {
	var a contextAdder
	c := &cobra.Command{
		Use:   "add NAME",
		Short: "Save a connection under a name",
		Long: "Save a connection under a name. The first context becomes the current one. Passwords are not saved: " +
			"commands\n" +
			"ask for them, or read KEELSON_PASSWORD.",
		Example: "  keelson context add prod --endpoints https://10.0.0.1:2379 --cacert ca.pem --user ann\n" +
			"  sudo keelson context add node --detect",
		Args: cmdline.ArgumentCount(1, 1),
	}
	f := c.Flags()
	f.StringSliceVar(&a.Endpoints, "endpoints", nil, "client addresses of the servers, separated by commas")
	f.StringVar(&a.CACert, "cacert", "", "PEM file with the CA certificates that verify the servers")
	f.StringVar(&a.Cert, "cert", "", "PEM file with the client certificate; needs --key")
	f.StringVar(&a.Key, "key", "", "PEM file with the key of the client certificate")
	f.BoolVar(&a.SkipVerify, "insecure-skip-tls-verify", false,
		"do not verify the servers' certificates; only for tests")
	f.StringVar(&a.User, "user", "", "name to log in with")
	f.BoolVar(&a.detect, "detect", false,
		"find the endpoints and certificates of this kubeadm, k3s or RKE2 control-plane node")
	f.StringVar(&a.root, "root", "/",
		"with --detect: where the node's file system is mounted, such as /host in a debug pod")
	f.BoolVar(&a.replace, "replace", false, "replace a context of the same name")
	return withContexts(c, func(out *cmdline.Printer, f *contexts.File, args []string) error {
		name := args[0]
		if _, exists := f.Contexts[name]; exists && !a.replace {
			return cmdline.UsageErrorf("the context %q exists: choose another name, or add --replace", name)
		}
		if name == "" {
			return cmdline.UsageErrorf("the name of the context is empty")
		}
		found, err := a.complete(c)
		if err != nil {
			return err
		}
		if len(f.Contexts) == 0 {
			f.Use(name)
		}
		if err := f.Put(name, a.Context); err != nil {
			return err
		}
		next := fmt.Sprintf("\"keelson context use %s\" makes it the current one.", name)
		if f.Current == name {
			next = "It is the current one."
		}
		return saveContexts(out, f, contextEntry{name, f.Current == name, a.Context},
			fmt.Sprintf("%sSaved the context %s for %s. %s", found, name, strings.Join(a.Endpoints, ","), next))
	})
}

// complete detects the connection if --detect is given, validates it and makes its paths absolute. It returns a
// sentence that says what was detected, or "" without --detect.
func (a *contextAdder) complete(c *cobra.Command) (found string, err error) {
	if a.detect {
		detected := []string{"endpoints", "cacert", "cert", "key"}
		if err := cmdline.RefuseFlags(c, detected, "is what --detect finds: use only one of them"); err != nil {
			return "", err
		}
		distribution, node, err := contexts.Detect(a.root)
		if err != nil {
			return "", err
		}
		node.User, node.SkipVerify = a.User, a.SkipVerify
		a.Context, found = node, "Found a control plane of "+distribution+". "
	} else if err := cmdline.RefuseFlags(c, []string{"root"}, "needs --detect"); err != nil {
		return "", err
	}
	if len(a.Endpoints) == 0 {
		return "", cmdline.UsageErrorf("give the addresses of the servers with --endpoints, " +
			"or add --detect on a Kubernetes control-plane node")
	}
	if strings.Contains(a.User, ":") {
		return "", cmdline.UsageErrorf("a context keeps no password: give only the name with --user; " +
			"commands ask for the password, or read KEELSON_PASSWORD")
	}
	for _, path := range []*string{&a.CACert, &a.Cert, &a.Key} {
		if *path != "" {
			*path, err = filepath.Abs(*path)
			if err != nil {
				return "", err
			}
		}
	}
	return found, cmdline.CheckCertificates(a.CACert, a.Cert, a.Key)
}

func saveContexts(out *cmdline.Printer, f *contexts.File, changed contextEntry, text string) error {
	if err := f.Save(); err != nil {
		return fmt.Errorf("save the contexts: %w", err)
	}
	return out.Result(text, changed)
}

func useContext(out *cmdline.Printer, f *contexts.File, args []string) error {
	c, err := f.Get(args[0])
	if err != nil {
		return err
	}
	f.Use(args[0])
	text := fmt.Sprintf("The current context is %s, for %s.", args[0], strings.Join(c.Endpoints, ","))
	return saveContexts(out, f, contextEntry{args[0], true, c}, text)
}

func removeContext(out *cmdline.Printer, f *contexts.File, args []string) error {
	c, err := f.Get(args[0])
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Removed the context %s.", args[0])
	if f.Current == args[0] {
		text += " None is current, so commands connect to this machine."
	}
	f.Remove(args[0])
	return saveContexts(out, f, contextEntry{args[0], false, c}, text)
}

func listContexts(out *cmdline.Printer, f *contexts.File, _ []string) error {
	entries := []contextEntry{}
	var text strings.Builder
	table := cmdline.Table(&text)
	fmt.Fprintln(table, "CURRENT\tNAME\tENDPOINTS\tUSER")
	for _, name := range f.Names() {
		e := contextEntry{name, name == f.Current, f.Contexts[name]}
		entries = append(entries, e)
		mark := ""
		if e.Current {
			mark = "*"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", mark, cmdline.Cell(name), cmdline.Cell(strings.Join(e.Endpoints, ",")),
			cmdline.Cell(e.User))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	facts := map[string][]contextEntry{"contexts": entries}
	if len(entries) == 0 {
		return out.Result("There are no contexts: \"keelson context add\" saves one.", facts)
	}
	return out.Result(strings.TrimSuffix(text.String(), "\n"), facts)
}
