package contexts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/keelson-db/keelson/internal/base/textfile"
)

// apiServerManifest is where a kubeadm node names its etcd, whether that runs on the node or elsewhere.
const apiServerManifest = "etc/kubernetes/manifests/kube-apiserver.yaml"

// Detect returns the distribution of the control-plane node whose file system is at root, and the connection to its
// store.
func Detect(root string) (distribution string, c Context, err error) {
	var found []string
	for _, name := range []string{"kubeadm", "k3s", "rke2"} {
		var one Context
		if name == "kubeadm" {
			one, err = detectKubeadm(root)
		} else {
			one, err = detectRancher(root, name)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case errors.Is(err, fs.ErrPermission):
			return "", c, fmt.Errorf("%w: the files of a control plane belong to root, "+
				"so run this command and those that use the context with sudo", err)
		case err != nil:
			return "", c, err
		default:
			found = append(found, name)
			c = one
		}
	}
	switch len(found) {
	case 0:
		return "", c, fmt.Errorf("this is not a control-plane node of kubeadm, k3s or RKE2 with an etcd: "+
			"%s has neither %s, nor var/lib/rancher/{k3s,rke2}/server/db/etcd/member, "+
			"nor an http or https datastore-endpoint in etc/rancher/{k3s,rke2}/config.yaml. "+
			"Give --endpoints and the certificates", root, apiServerManifest)
	case 1:
		return found[0], c, nil
	}
	return "", Context{}, fmt.Errorf("this node has the files of %s: "+
		"give --endpoints and the certificates of the one that runs", strings.Join(found, " and of "))
}

func detectKubeadm(root string) (c Context, err error) {
	path := filepath.Join(root, apiServerManifest)
	data, err := os.ReadFile(path)
	if err != nil {
		return c, err
	}
	var pod struct {
		Spec struct {
			Containers []struct{ Command, Args []string }
		}
	}
	if err := yaml.Unmarshal(textfile.Decode(data), &pod); err != nil {
		return c, fmt.Errorf("read %s: %w", path, err)
	}
	files := map[string]*string{"--etcd-cafile": &c.CACert, "--etcd-certfile": &c.Cert, "--etcd-keyfile": &c.Key}
	for _, container := range pod.Spec.Containers {
		words := slices.Concat(container.Command, container.Args)
		for i, word := range words {
			name, value, joined := strings.Cut(word, "=")
			if !joined && i+1 < len(words) {
				value = words[i+1]
			}
			if name == "--etcd-servers" {
				c.Endpoints = strings.Split(value, ",")
			} else if file := files[name]; file != nil && value != "" {
				*file = filepath.Join(root, value)
			}
		}
	}
	if c.Endpoints == nil {
		return c, fmt.Errorf("%s has no --etcd-servers: give --endpoints and the certificates", path)
	}
	return c, nil
}

// rancherConfig holds the settings of k3s or RKE2 that say where the store is.
type rancherConfig struct {
	DataDir  string `yaml:"data-dir"`
	Endpoint string `yaml:"datastore-endpoint"`
	CAFile   string `yaml:"datastore-cafile"`
	CertFile string `yaml:"datastore-certfile"`
	KeyFile  string `yaml:"datastore-keyfile"`
}

// readRancherConfig reads config.yaml and then its drop-in files. A later file overrides an earlier one.
func readRancherConfig(root, name string) (rancherConfig, error) {
	config := rancherConfig{DataDir: "/var/lib/rancher/" + name}
	first := filepath.Join(root, "etc/rancher", name, "config.yaml")
	paths := []string{first}
	dropIns, err := os.ReadDir(first + ".d")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return config, err
	}
	for _, file := range dropIns {
		if extension := filepath.Ext(file.Name()); extension == ".yaml" || extension == ".yml" {
			paths = append(paths, filepath.Join(first+".d", file.Name()))
		}
	}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return config, err
		}
		if err := yaml.Unmarshal(textfile.Decode(data), &config); err != nil {
			return config, fmt.Errorf("read %s: %w", path, err)
		}
	}
	return config, nil
}

// detectRancher returns the connection to the external store of k3s or RKE2, or else to its embedded etcd. It
// recognizes the embedded etcd by its data, because a server backed by a SQL database also has the certificates and the
// file db/etcd/name.
func detectRancher(root, name string) (Context, error) {
	config, err := readRancherConfig(root, name)
	if err != nil {
		return Context{}, err
	}
	if strings.HasPrefix(config.Endpoint, "http") {
		inRoot := func(path string) string {
			if path == "" {
				return ""
			}
			return filepath.Join(root, path)
		}
		return Context{
			Endpoints: strings.Split(config.Endpoint, ","),
			CACert:    inRoot(config.CAFile),
			Cert:      inRoot(config.CertFile),
			Key:       inRoot(config.KeyFile),
		}, nil
	}
	server := filepath.Join(root, config.DataDir, "server")
	_, err = os.Stat(filepath.Join(server, "db", "etcd", "member"))
	dir := filepath.Join(server, "tls", "etcd")
	return Context{
		Endpoints: []string{"https://127.0.0.1:2379"},
		CACert:    filepath.Join(dir, "server-ca.crt"),
		Cert:      filepath.Join(dir, "client.crt"),
		Key:       filepath.Join(dir, "client.key"),
	}, err
}
