package bucket

// The settings have the sources and the order that the AWS command line gives them: a variable wins against the profile,
// and a setting for S3 against one for all services. The S3 library reads only the credentials from there.

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

const noCredentials = "no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or pass --iam-role"

// settings are empty for Amazon's endpoint, and for the region that the service names.
type settings struct {
	endpoint, region string
	// caBundle names a file with the CAs that take the place of the system's.
	caBundle string
	// assumesRole says that the profile's own keys are not meant for the bucket.
	assumesRole bool
}

func readSettings() (settings, error) {
	p, err := readProfile()
	if err != nil {
		return settings{}, err
	}
	s := settings{region: cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))}
	s.caBundle = cmp.Or(os.Getenv("AWS_CA_BUNDLE"), p.get("ca_bundle"))
	s.assumesRole = p.get("role_arn") != ""
	if strings.EqualFold(cmp.Or(os.Getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), p.get("ignore_configured_endpoint_urls")), "true") {
		return s, nil
	}
	ofProfile := cmp.Or(p.endpointOfS3(), p.get("endpoint_url"))
	s.endpoint = cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), ofProfile)
	if isOfProfile := ofProfile != "" && s.endpoint == ofProfile; isOfProfile {
		// At Amazon, a profile's region is often not the bucket's, and the library follows no redirect once it has one.
		s.region = cmp.Or(s.region, p.get("region"))
	}
	return s, nil
}

func (s settings) endpointURL() (*url.URL, error) {
	u, err := url.Parse(cmp.Or(s.endpoint, "https://s3.amazonaws.com"))
	if err != nil || !isServiceURL(u) {
		return nil, errors.New("AWS_ENDPOINT_URL, or the profile's endpoint_url, must be a URL without a path, such as https://s3.example.com")
	}
	return u, nil
}

func (s settings) transport(isSecure bool) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(isSecure)
	if err != nil {
		return nil, err
	}
	transport.ResponseHeaderTimeout = answerTimeout
	if !isSecure || s.caBundle == "" {
		return transport, nil
	}
	bundle, err := os.ReadFile(s.caBundle)
	if err != nil {
		return nil, fmt.Errorf("read AWS_CA_BUNDLE, or the profile's ca_bundle: %w", err)
	}
	transport.TLSClientConfig.RootCAs = x509.NewCertPool()
	if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(bundle) {
		return nil, fmt.Errorf("the CA bundle %s has no certificate in PEM", s.caBundle)
	}
	return transport, nil
}

func isServiceURL(u *url.URL) bool {
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && strings.Trim(u.Path, "/") == ""
}

// profile has the sections of one AWS profile. Those that the files lack are empty.
type profile struct {
	ofCredentials, ofConfig, services *ini.Section
}

func readProfile() (p profile, _ error) {
	config, err := readAWSFile("AWS_CONFIG_FILE", "config")
	if err != nil {
		return p, err
	}
	keys, err := readAWSFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")
	if err != nil {
		return p, err
	}
	name := cmp.Or(os.Getenv("AWS_PROFILE"), "default")
	inConfig := "profile " + name
	if name == "default" && !config.HasSection(inConfig) {
		inConfig = name
	}
	if isKnown := name == "default" || config.HasSection(inConfig) || keys.HasSection(name); !isKnown {
		// With keys from the variables, a misspelt name would otherwise send the requests to Amazon.
		return p, fmt.Errorf("AWS_PROFILE names %q, but the AWS config file has no [%s], and the credentials file no [%s]", name, inConfig, name)
	}
	p = profile{ofCredentials: keys.Section(name), ofConfig: config.Section(inConfig)}
	services := "services " + p.get("services")
	if p.get("services") != "" && !config.HasSection(services) {
		return p, fmt.Errorf("the AWS profile %s names the section [%s], which its config file lacks", name, services)
	}
	p.services = config.Section(services)
	return p, nil
}

// readAWSFile returns an empty file for one that is missing.
func readAWSFile(variable, name string) (*ini.File, error) {
	path := os.Getenv(variable)
	if home, err := os.UserHomeDir(); path == "" && err == nil {
		path = filepath.Join(home, ".aws", name)
	}
	file, err := ini.LoadSources(ini.LoadOptions{Loose: true, AllowNestedValues: true}, path)
	switch _, isOfPath := errors.AsType[*os.PathError](err); {
	case errors.Is(err, os.ErrPermission) && os.Getenv("AWS_PROFILE") == "" && os.Getenv(variable) == "":
		return ini.Empty(), nil // as in a service whose unit hides the home folders
	case isOfPath:
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%s is not an AWS %s file: each line must be a [section], a comment or NAME = VALUE", path, name) // the error could quote a key
	}
	return file, nil
}

func (p profile) get(key string) string {
	return cmp.Or(p.ofCredentials.Key(key).String(), p.ofConfig.Key(key).String())
}

// endpointOfS3 returns the endpoint_url that is indented under "s3 =". Several providers tell their users to put that into
// the profile itself, instead of its services.
func (p profile) endpointOfS3() string {
	for _, section := range []*ini.Section{p.services, p.ofConfig} {
		for _, line := range section.Key("s3").NestedValues() {
			if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "endpoint_url" {
				return strings.TrimSpace(value)
			}
		}
	}
	return ""
}

// findKeys fails if there are no credentials. Those of a role are fetched later, and again before they expire.
func (s settings) findKeys(usesRole bool) (*credentials.Credentials, error) {
	if usesRole {
		role := &credentials.IAM{Client: &http.Client{Timeout: answerTimeout}, Endpoint: roleEndpoint(), Region: s.region}
		return credentials.New(roleProvider{role}), nil
	}
	var provider credentials.Provider = new(credentials.FileAWSCredentials)
	switch inVariables, _ := new(credentials.EnvAWS).RetrieveWithCredContext(nil); {
	case inVariables.AccessKeyID != "":
		provider = new(credentials.EnvAWS)
	case s.assumesRole:
		return nil, errors.New("the AWS profile has a role_arn, which kvnode cannot assume: name another profile, whose " +
			"credential_process is 'aws configure export-credentials --format process --profile NAME', or pass --iam-role")
	}
	keys := credentials.New(provider)
	found, err := keys.GetWithContext(nil)
	switch {
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("%s: the AWS profile has failed: %w", noCredentials, err)
	case found.AccessKeyID == "" || found.SecretAccessKey == "":
		return nil, errors.New(noCredentials)
	}
	return keys, nil
}

// roleEndpoint returns the address that a variable gives to the service which has the role's credentials, or "".
func roleEndpoint() string {
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return os.Getenv("AWS_ENDPOINT_URL_STS")
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "", os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return "" // the library reads these itself
	}
	return os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")
}

// roleProvider says whose error it is, which would otherwise seem to be the bucket's.
type roleProvider struct{ *credentials.IAM }

func (p roleProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	keys, err := p.IAM.RetrieveWithCredContext(cc)
	if err != nil {
		return keys, fmt.Errorf("get the credentials of the IAM role: %w", err)
	}
	return keys, nil
}
