// This program exercises the client that oapi-codegen generates from docs/openapi.yaml,
// which a test adds to this package. It prints a new token, then introspects another token and
// prints its tenant claim.
//
// Arguments: URL CLIENT_ID SECRET TOKEN AUDIENCE...
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
)

func main() {
	url, id, secret := os.Args[1], os.Args[2], os.Args[3]
	tokenToIntrospect, audiences := os.Args[4], os.Args[5:]
	client, err := NewClientWithResponses(url, WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
		r.SetBasicAuth(id, secret)
		return nil
	}))
	if err != nil {
		panic(err)
	}
	fmt.Println(newToken(client, audiences))
	fmt.Println(tenantOf(client, tokenToIntrospect))
}

// newToken requests a token for the given audiences.
func newToken(client *ClientWithResponses, audiences []string) string {
	body := TokenFormdataRequestBody{GrantType: "client_credentials", Audience: &audiences}
	resp, err := client.TokenWithFormdataBodyWithResponse(context.Background(), body)
	if err != nil {
		panic(err)
	}
	if resp.JSON200 == nil {
		panic(string(resp.Body))
	}
	return resp.JSON200.AccessToken
}

// tenantOf returns a token's tenant claim. docs/openapi.yaml does not describe the claim, so it
// must appear in the generated client's additional properties.
func tenantOf(client *ClientWithResponses, token string) any {
	resp, err := client.IntrospectWithFormdataBodyWithResponse(context.Background(), IntrospectFormdataRequestBody{Token: token})
	if err != nil {
		panic(err)
	}
	if resp.JSON200 == nil {
		panic(string(resp.Body))
	}
	claims, err := resp.JSON200.AsActiveAccessToken()
	if err != nil {
		panic(err)
	}
	return claims.AdditionalProperties["tenant"]
}
