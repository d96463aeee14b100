package clouds

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"cloud.google.com/go/auth/credentials"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/aws/aws-sdk-go-v2/config"
)

// A cloud describes a provider whose SDK can exchange a Signet token for cloud credentials.
type cloud struct {
	// login uses the SDK to exchange the token in tokenFile.
	login func(t *testing.T, net fakeInternet, tokenFile string) (credentials string, err error)
	// audience is the aud claim that the cloud requires.
	audience string
	// otherAudience is the audience of another cloud.
	otherAudience string
	// acceptsES256 is set if the cloud accepts ES256 as well as RS256.
	acceptsES256 bool
}

var clouds = map[string]cloud{
	"AWS":    {login: loginAWS, audience: awsAudience, otherAudience: azureAudience, acceptsES256: true},
	"Google": {login: loginGoogle, audience: googleAudience, otherAudience: awsAudience, acceptsES256: true},
	"Azure":  {login: loginAzure, audience: azureAudience, otherAudience: googleAudience, acceptsES256: false},
}

const (
	awsAudience    = "sts.amazonaws.com"
	googleAudience = "https:" + googleProvider
	azureAudience  = "api://AzureADTokenExchange"
)

// Resources that an operator would have created in each cloud.
const (
	awsRole        = "arn:aws:iam::123456789012:role/orders"
	googleProvider = "//iam.googleapis.com/projects/1234/locations/global/workloadIdentityPools/company/providers/signet"
	azureTenant    = "11111111-2222-3333-4444-555555555555"
	azureApp       = "orders-app"
)

// cloudCredentials is what every fake cloud returns on success.
const cloudCredentials = "cloud-credentials"

// serveClouds registers the endpoints of all fake clouds.
func (net fakeInternet) serveClouds(t *testing.T) {
	t.Helper()
	net.serveAWS(t)
	net.serveGoogle(t)
	net.serveAzure(t)
}

// authorize returns an error if token is invalid or was issued to the "untrusted" client.
func (net fakeInternet) authorize(ctx context.Context, token, audience string, algorithms ...string) error {
	subject, err := net.verify(ctx, token, audience, algorithms...)
	if err != nil {
		return err
	}
	if subject == "untrusted" {
		return fmt.Errorf("the subject %q is not trusted", subject)
	}
	return nil
}

// checkFormValue returns an error unless the named form field has the expected value.
func checkFormValue(r *http.Request, name, want string) error {
	if got := r.PostFormValue(name); got != want {
		return fmt.Errorf("%s is %q, want %q", name, got, want)
	}
	return nil
}

// loginAWS implements cloud.login using the environment variables described in
// https://docs.aws.amazon.com/sdkref/latest/guide/feature-assume-role-credentials.html.
func loginAWS(t *testing.T, net fakeInternet, tokenFile string) (string, error) {
	t.Helper()
	for name, value := range map[string]string{
		"AWS_WEB_IDENTITY_TOKEN_FILE": tokenFile, "AWS_ROLE_ARN": awsRole, "AWS_REGION": "eu-central-1",
		// Prevent the SDK from using the developer's own AWS account.
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CA_BUNDLE": "", "AWS_PROFILE": "", "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
	} {
		t.Setenv(name, value)
	}
	// Disable retries so that a rejection fails immediately.
	cfg, err := config.LoadDefaultConfig(t.Context(), config.WithHTTPClient(&http.Client{Transport: net}), config.WithRetryMaxAttempts(1))
	if err != nil {
		return "", err
	}
	creds, err := cfg.Credentials.Retrieve(t.Context())
	return creds.SessionToken, err
}

// serveAWS registers a fake of the AWS STS endpoint described in
// https://docs.aws.amazon.com/STS/latest/APIReference/API_AssumeRoleWithWebIdentity.html.
func (net fakeInternet) serveAWS(t *testing.T) {
	t.Helper()
	check := func(r *http.Request) error {
		if err := checkFormValue(r, "Action", "AssumeRoleWithWebIdentity"); err != nil {
			return err
		}
		if err := checkFormValue(r, "RoleArn", awsRole); err != nil {
			return err
		}
		return net.authorize(r.Context(), r.PostFormValue("WebIdentityToken"), awsAudience, "RS256", "RS384", "RS512", "ES256", "ES384", "ES512")
	}
	net.HandleFunc("POST sts.eu-central-1.amazonaws.com/", func(w http.ResponseWriter, r *http.Request) {
		if err := check(r); err != nil {
			respond(t, w, http.StatusBadRequest, "text/xml", fmt.Sprintf(`<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Type>Sender</Type><Code>InvalidIdentityToken</Code><Message>%v</Message></Error></ErrorResponse>`, err))
			return
		}
		respond(t, w, http.StatusOK, "text/xml", `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>`+
			`<AccessKeyId>ASIA</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>`+cloudCredentials+`</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration>`+
			`</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`)
	})
}

// loginGoogle implements cloud.login using a file like the one that
// `gcloud iam workload-identity-pools create-cred-config` writes.
func loginGoogle(t *testing.T, net fakeInternet, tokenFile string) (string, error) {
	t.Helper()
	text, err := json.Marshal(map[string]any{
		"type":               "external_account",
		"audience":           googleProvider,
		"subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
		"universe_domain":    "googleapis.com",
		"token_url":          "https://sts.googleapis.com/v1/token",
		"credential_source":  map[string]any{"file": tokenFile, "format": map[string]string{"type": "text"}},
	})
	if err != nil {
		return "", err
	}

	file := filepath.Join(t.TempDir(), "google.json")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return "", err
	}
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", file)
	creds, err := credentials.DetectDefault(&credentials.DetectOptions{
		Scopes: []string{"https://www.googleapis.com/auth/cloud-platform"},
		Client: &http.Client{Transport: net},
	})
	if err != nil {
		return "", err
	}
	token, err := creds.Token(t.Context())
	if err != nil {
		return "", err
	}
	return token.Value, nil
}

// serveGoogle registers a fake of the Google STS endpoint described in
// https://docs.cloud.google.com/iam/docs/reference/sts/rest/v1/TopLevel/token.
func (net fakeInternet) serveGoogle(t *testing.T) {
	t.Helper()
	check := func(r *http.Request) error {
		if err := checkFormValue(r, "audience", googleProvider); err != nil {
			return err
		}
		return net.authorize(r.Context(), r.PostFormValue("subject_token"), googleAudience, "RS256", "ES256")
	}
	net.HandleFunc("POST sts.googleapis.com/v1/token", func(w http.ResponseWriter, r *http.Request) {
		if err := check(r); err != nil {
			respond(t, w, http.StatusBadRequest, "application/json", fmt.Sprintf(`{"error": "invalid_grant", "error_description": %q}`, err))
			return
		}
		respond(t, w, http.StatusOK, "application/json", `{"access_token": "`+cloudCredentials+`", "issued_token_type": "urn:ietf:params:oauth:token-type:access_token", "token_type": "Bearer", "expires_in": 3600}`)
	})
}

// loginAzure implements cloud.login using the environment variables described in
// https://learn.microsoft.com/azure/aks/workload-identity-overview.
func loginAzure(t *testing.T, net fakeInternet, tokenFile string) (string, error) {
	t.Helper()
	t.Setenv("AZURE_FEDERATED_TOKEN_FILE", tokenFile)
	t.Setenv("AZURE_CLIENT_ID", azureApp)
	t.Setenv("AZURE_TENANT_ID", azureTenant)
	// Disable retries so that a rejection fails immediately.
	cred, err := azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{
		ClientOptions: azcore.ClientOptions{Transport: &http.Client{Transport: net}, Retry: policy.RetryOptions{MaxRetries: -1}},
	})
	if err != nil {
		return "", err
	}
	token, err := cred.GetToken(t.Context(), policy.TokenRequestOptions{Scopes: []string{"https://storage.azure.com/.default"}})
	return token.Token, err
}

// serveAzure registers a fake Entra ID with two discovery endpoints and a token endpoint.
// The fake accepts only RS256, because Microsoft documents no other algorithm:
// https://learn.microsoft.com/entra/workload-id/workload-identity-federation-considerations.
func (net fakeInternet) serveAzure(t *testing.T) {
	t.Helper()
	const host = "login.microsoftonline.com/"
	const tenantURL = "https://" + host + azureTenant
	net.HandleFunc("GET "+host+"common/discovery/instance", func(w http.ResponseWriter, _ *http.Request) {
		respond(t, w, http.StatusOK, "application/json", `{"tenant_discovery_endpoint": "`+tenantURL+`/v2.0/.well-known/openid-configuration", "metadata": []}`)
	})
	net.HandleFunc("GET "+host+azureTenant+"/v2.0/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		respond(t, w, http.StatusOK, "application/json", `{"issuer": "`+tenantURL+`/v2.0", "authorization_endpoint": "`+tenantURL+`/oauth2/v2.0/authorize", "token_endpoint": "`+tenantURL+`/oauth2/v2.0/token"}`)
	})
	check := func(r *http.Request) error {
		if err := checkFormValue(r, "client_id", azureApp); err != nil {
			return err
		}
		return net.authorize(r.Context(), r.PostFormValue("client_assertion"), azureAudience, "RS256")
	}
	net.HandleFunc("POST "+host+azureTenant+"/oauth2/v2.0/token", func(w http.ResponseWriter, r *http.Request) {
		if err := check(r); err != nil {
			respond(t, w, http.StatusUnauthorized, "application/json", fmt.Sprintf(`{"error": "invalid_client", "error_description": %q}`, err))
			return
		}
		respond(t, w, http.StatusOK, "application/json", `{"access_token": "`+cloudCredentials+`", "token_type": "Bearer", "expires_in": 3600}`)
	})
}
