package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go/logging"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/singleflight"
)

const (
	// credentialsTimeout is how long a source of credentials may take.
	credentialsTimeout = 30 * time.Second
	// rereadInterval is the time after which credentials without an expiry are read again, because their file may have
	// changed.
	rereadInterval = time.Minute
	// minRenewInterval is the shortest time between two planned renewals.
	minRenewInterval = 10 * time.Second
	// defaultRegion is the region of STS if neither AWS's settings nor the URL name one.
	defaultRegion = "us-east-1"
)

// errNoCredentials means that no source is configured and the machine has no role. A bucket may need none.
var errNoCredentials = errors.New("none are configured, and this machine has no role")

// findCredentials looks for credentials where AWS's tools do: in the environment, the profile, and the role of the pod,
// container or machine. It uses the first source that is configured, and tries no other if that one fails.
func (o Options) findCredentials(ctx context.Context, region string) (aws.Credentials, error) {
	if o.AccessKey != "" {
		return aws.Credentials{AccessKeyID: o.AccessKey, SecretAccessKey: o.SecretKey}, nil
	}
	keys := aws.Credentials{
		AccessKeyID:     cmp.Or(os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_ACCESS_KEY")),
		SecretAccessKey: cmp.Or(os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SECRET_KEY")),
		SessionToken:    os.Getenv("AWS_SESSION_TOKEN"),
	}
	if keys.HasKeys() {
		return keys, nil
	}
	if keys.AccessKeyID != "" || keys.SecretAccessKey != "" { // the SDK would go on with another identity
		return keys, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set")
	}
	c, err := config.LoadDefaultConfig(ctx, func(l *config.LoadOptions) error {
		l.DefaultRegion, l.Logger = cmp.Or(region, defaultRegion), logging.Nop{}
		if o.Transport != nil {
			l.HTTPClient = &http.Client{Transport: o.Transport}
		}
		return nil
	})
	if err != nil {
		return keys, err
	}
	keys, err = c.Credentials.Retrieve(ctx)
	switch {
	case err != nil && isLastResort(c.Credentials):
		return keys, fmt.Errorf("%w (%w)", errNoCredentials, err)
	case err != nil && strings.Contains(err.Error(), "parse failed of process output"):
		// The SDK's message quotes the output, which contains the secret.
		return keys, errors.New("the output of the profile's credential_process is not the JSON that AWS specifies")
	case err == nil && !keys.HasKeys():
		return keys, fmt.Errorf("%s has returned empty keys", keys.Source)
	}
	return keys, err
}

// isLastResort reports whether the SDK has fallen back to the machine's role, which it does when no other source is
// configured.
func isLastResort(provider aws.CredentialsProvider) bool {
	p, ok := provider.(aws.CredentialProviderSource)
	return ok && slices.Equal(p.ProviderSources(), []aws.CredentialSource{aws.CredentialSourceIMDS})
}

// credentialCache holds the credentials of a bucket. It renews them in the background halfway through their lifetime,
// so that a slow or failing source affects no request while they are still valid.
type credentialCache struct {
	find    func(context.Context) (aws.Credentials, error)
	renewal singleflight.Group

	mu      sync.Mutex // guards the following
	keys    aws.Credentials
	none    bool // there have never been any, so requests are anonymous
	renewAt time.Time
}

// prepare returns as soon as there are valid credentials, or it is known that there are none.
func (c *credentialCache) prepare(ctx context.Context) error {
	c.mu.Lock()
	valid, due := c.none || c.keys.HasKeys() && !c.keys.Expired(), !time.Now().Before(c.renewAt)
	c.mu.Unlock()
	if !valid {
		if err := c.renew(ctx); !errors.Is(err, errNoCredentials) || c.current().AccessKeyID != "" {
			return err
		}
		return nil
	}
	if due {
		c.startRenewal()
	}
	return nil
}

// renew asks the source and waits for the result.
func (c *credentialCache) renew(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case r := <-c.startRenewal():
		if r.Err != nil {
			return fmt.Errorf("get credentials: %w; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "+
				"or check the profile or role", r.Err)
		}
		return nil
	}
}

func (c *credentialCache) startRenewal() <-chan singleflight.Result {
	return c.renewal.DoChan("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.Background(), credentialsTimeout)
		defer cancel()
		keys, err := c.find(ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err == nil {
			c.keys = keys
		}
		c.none = errors.Is(err, errNoCredentials) && !c.keys.HasKeys()
		wait := rereadInterval
		if c.keys.CanExpire {
			wait = max(time.Until(c.keys.Expires)/2, minRenewInterval)
		}
		c.renewAt = time.Now().Add(wait)
		return nil, err
	})
}

// current returns the credentials that were found last.
func (c *credentialCache) current() credentials.Value {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.none {
		return credentials.Value{SignerType: credentials.SignatureAnonymous}
	}
	return credentials.Value{
		AccessKeyID: c.keys.AccessKeyID, SecretAccessKey: c.keys.SecretAccessKey, SessionToken: c.keys.SessionToken,
		SignerType: credentials.SignatureV4,
	}
}

// Retrieve implements credentials.Provider. prepare must have succeeded before.
func (c *credentialCache) Retrieve() (credentials.Value, error) { return c.current(), nil }

// RetrieveWithCredContext implements credentials.Provider.
func (c *credentialCache) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.Retrieve()
}

// IsExpired implements credentials.Provider. It keeps minio-go from caching too.
func (c *credentialCache) IsExpired() bool { return true }
