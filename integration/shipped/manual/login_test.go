package manual

import (
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/internal/dpop/dpoptest"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

type loginRequest struct {
	action string // the path, without the slash
	form   string
	cookie string
	site   string // Sec-Fetch-Site; omitted if empty
	proof  string // DPoP; omitted if empty
}

type loginResponse struct {
	status int          // 0 if the request failed
	cookie *http.Cookie // the session cookie, if the response sets it
	body   string
}

// wantLoginResponse checks a response's status and its effect on the session cookie. The
// cookie argument must be "kept", "set" or "removed".
func wantLoginResponse(t *testing.T, name string, result loginResponse, status int, cookie string) {
	t.Helper()
	got := "kept"
	if result.cookie != nil {
		got = "set"
		if result.cookie.Value == "" {
			got = "removed"
		}
	}
	if result.status != status || got != cookie {
		t.Errorf("%s: got status %d, cookie %s; want %d, %s", name, result.status, got, status, cookie)
	}
}

func (l LoginService) sendOnce(t *testing.T, request loginRequest) loginResponse {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+l.Address+"/"+request.action, strings.NewReader(request.form))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Cookie", "__Host-session="+request.cookie)
	if request.site != "" {
		req.Header.Set("Sec-Fetch-Site", request.site)
	}
	if request.proof != "" {
		req.Header.Set("DPoP", request.proof)
	}
	httpResp, err := http.DefaultClient.Do(req)
	if err != nil {
		return loginResponse{}
	}
	body, err := io.ReadAll(httpResp.Body)
	if err != nil {
		t.Fatal(err)
	}
	_ = httpResp.Body.Close()
	result := loginResponse{status: httpResp.StatusCode, body: string(body)}
	for _, cookie := range httpResp.Cookies() { // the service sets only the session cookie
		result.cookie = cookie
	}
	return result
}

// send sends a request and retries it on a 503, which can occur under load.
func (l LoginService) send(t *testing.T, request loginRequest) (result loginResponse) {
	t.Helper()
	for range 10 {
		result = l.sendOnce(t, request)
		if result.status != http.StatusServiceUnavailable {
			break
		}
	}
	return result
}

// aliceForm holds the credentials of the login service's only user.
const aliceForm = "name=alice&password=wonderland"

// TestLoginService runs the example login service with the commands in docs/integrate/login.md.
func TestLoginService(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "curl", "curl")
	stack := harness.New(t, nil)
	service := StartLoginService(t, stack, stack.Demo.Secret)
	ForEachShell(t, func(t *testing.T, shell []string) { checkLoginCommands(t, service, shell) })

	// Alice logs in on two devices.
	session := service.send(t, loginRequest{action: "login", form: aliceForm}).cookie
	otherSession := service.send(t, loginRequest{action: "login", form: aliceForm}).cookie
	if session == nil || otherSession == nil {
		t.Fatal("login did not set a cookie")
	}
	expect.Equal(t, "the cookie's HttpOnly", session.HttpOnly, true)
	expect.Equal(t, "the cookie's Secure", session.Secure, true)
	expect.Equal(t, "the cookie's SameSite", session.SameSite, http.SameSiteStrictMode)
	expect.Equal(t, "the cookie's Path", session.Path, "/")
	expect.Equal(t, "the cookie's Domain", session.Domain, "")
	// The cookie must survive browser restarts and last as long as the session's idle
	// timeout.
	if session.MaxAge < 3600 {
		t.Errorf("the cookie expires after only %d s", session.MaxAge)
	}
	checkRejectedLogins(t, service, otherSession.Value)

	// List Alice's devices and log out the second device.
	result := service.send(t, loginRequest{action: "devices", cookie: session.Value})
	wantLoginResponse(t, "listing devices", result, http.StatusOK, "kept")
	sids := regexp.MustCompile(`"sid":"([^"]+)"`).FindAllStringSubmatch(result.body, -1) // newest first
	if len(sids) != 2 {
		t.Fatalf("want two devices, got %s", result.body)
	}
	result = service.send(t, loginRequest{action: "devices", cookie: session.Value, form: "sid=" + sids[0][1]})
	wantLoginResponse(t, "logging out the other device", result, http.StatusOK, "kept")
	result = service.send(t, loginRequest{action: "refresh", cookie: otherSession.Value})
	wantLoginResponse(t, "refreshing on the logged-out device", result, http.StatusUnauthorized, "removed")

	// Logging in again on a device revokes its previous session.
	otherSession = service.send(t, loginRequest{action: "login", form: aliceForm}).cookie
	replacedCookie := otherSession.Value
	otherSession = service.send(t, loginRequest{action: "login", form: aliceForm, cookie: replacedCookie}).cookie
	result = service.send(t, loginRequest{action: "refresh", cookie: replacedCookie})
	wantLoginResponse(t, "refreshing the replaced session", result, http.StatusUnauthorized, "removed")

	result = service.sendOnce(t, loginRequest{action: "logout", cookie: session.Value, site: "cross-site"})
	wantLoginResponse(t, "cross-site logout", result, http.StatusForbidden, "kept")

	// A Redis outage must not log Alice out.
	stack.RedisLink.Cut()
	result = service.sendOnce(t, loginRequest{action: "refresh", cookie: session.Value})
	wantLoginResponse(t, "refresh without Redis", result, http.StatusServiceUnavailable, "kept")
	stack.RedisLink.Restore()
	harness.Eventually(t, 10*time.Second, "the session is still active", func() bool {
		result = service.send(t, loginRequest{action: "refresh", cookie: session.Value})
		return result.status == http.StatusOK
	})
	session = result.cookie

	// Without Redis, a logout is not confirmed, so Alice needs the cookie to repeat it.
	stack.RedisLink.Cut()
	result = service.sendOnce(t, loginRequest{action: "logout", cookie: session.Value})
	wantLoginResponse(t, "logout without Redis", result, http.StatusServiceUnavailable, "kept")
	stack.RedisLink.Restore()

	// The logout action revokes only the current session. The logout-everywhere action
	// revokes the other session too.
	harness.Eventually(t, 10*time.Second, "Signet reconnects to Redis", func() bool {
		result = service.sendOnce(t, loginRequest{action: "logout", cookie: session.Value})
		return result.status != http.StatusServiceUnavailable
	})
	wantLoginResponse(t, "logout", result, http.StatusOK, "removed")
	result = service.send(t, loginRequest{action: "refresh", cookie: session.Value})
	wantLoginResponse(t, "refreshing after logout", result, http.StatusUnauthorized, "removed")
	result = service.send(t, loginRequest{action: "refresh", cookie: otherSession.Value})
	wantLoginResponse(t, "refreshing the other session", result, http.StatusOK, "set")
	otherSession = result.cookie
	result = service.send(t, loginRequest{action: "logout-everywhere", form: aliceForm})
	wantLoginResponse(t, "logout everywhere", result, http.StatusOK, "removed")
	result = service.send(t, loginRequest{action: "refresh", cookie: otherSession.Value})
	wantLoginResponse(t, "refreshing the other session after logout-everywhere", result, http.StatusUnauthorized, "removed")

	// If the service's client secret is wrong, users keep their sessions and the service
	// logs the cause.
	misconfigured := StartLoginService(t, stack, "wrong")
	for action, form := range map[string]string{"login": aliceForm, "refresh": ""} {
		result = misconfigured.sendOnce(t, loginRequest{action: action, form: form, cookie: otherSession.Value})
		wantLoginResponse(t, action+" with a wrong client secret", result, http.StatusInternalServerError, "kept")
	}
	if log := misconfigured.Log(); !strings.Contains(log, "invalid_client") {
		t.Errorf("the log does not contain invalid_client: %q", log)
	}
}

// TestLoginServiceRequiresProof gives the login service the settings in docs/integrate/dpop.md.
// Without the browser's key, a cookie must neither list nor log out the user's devices.
func TestLoginServiceRequiresProof(t *testing.T) {
	t.Parallel()
	login := harness.NewClient(t, "login")
	_, settings, _ := strings.Cut(doctest.Read(t, "docs/integrate/dpop.md").BlockWith(t, "dpop_urls:"), "- id: login\n")
	stack := harness.New(t, &harness.Options{Clients: `  - id: login
    secrets: ["` + login.Hash + `"]
    grants: [issue, refresh_token]
    subjects: ["user:*"]
    audiences: [https://api.example.com]
    scopes: ["orders:read"]
    claims: [tenant]
    sessions: own
` + settings})
	stack.Demo = login // the login service uses Demo's credentials
	service := StartLoginService(t, stack, login.Secret)
	send := func(key *dpoptest.Key, request loginRequest) loginResponse {
		request.proof = key.Proof(t, http.MethodPost, "https://login.example.com/"+request.action, "", nil)
		return service.send(t, request)
	}
	laptopKey, phoneKey := dpoptest.NewKey(t), dpoptest.NewKey(t)
	laptop := send(laptopKey, loginRequest{action: "login", form: aliceForm}).cookie
	phone := send(phoneKey, loginRequest{action: "login", form: aliceForm})
	phoneToken := regexp.MustCompile(`"access_token":"([^"]+)"`).FindStringSubmatch(phone.body)
	if laptop == nil || phoneToken == nil {
		t.Fatalf("a login failed:\n%s", service.Log())
	}
	phoneSID, _ := harness.Claims(t, phoneToken[1])["sid"].(string)

	for _, form := range []string{"", "sid=" + phoneSID} {
		stolen := loginRequest{action: "devices", cookie: laptop.Value, form: form}
		wantLoginResponse(t, "devices without a proof", service.send(t, stolen), http.StatusUnauthorized, "kept")
		wantLoginResponse(t, "devices with another key", send(dpoptest.NewKey(t), stolen), http.StatusUnauthorized, "removed")
	}

	list := send(laptopKey, loginRequest{action: "devices", cookie: laptop.Value})
	wantLoginResponse(t, "devices with the key", list, http.StatusOK, "set")
	if list.cookie == nil || !strings.Contains(list.body, phoneSID) {
		t.Fatalf("got %s, want a new cookie and the session %s", list.body, phoneSID)
	}
	result := send(laptopKey, loginRequest{action: "devices", cookie: list.cookie.Value, form: "sid=" + phoneSID})
	wantLoginResponse(t, "logging out the phone", result, http.StatusOK, "set")
	result = send(phoneKey, loginRequest{action: "refresh", cookie: phone.cookie.Value})
	wantLoginResponse(t, "refreshing on the phone", result, http.StatusUnauthorized, "removed")
}

func checkLoginCommands(t *testing.T, service LoginService, shell []string) {
	t.Helper()
	cookies := filepath.Join(t.TempDir(), "cookies")
	commands := doctest.Read(t, "docs/integrate/login.md").Code(t, loginSection, 1, ".devstack/cookies", cookies, "127.0.0.1:8090", service.Address)
	out := Paste(t, shell, commands)
	if !regexp.MustCompile(`(?s)(\{"access_token":"\S+","expires_in":300\}.*){2}(\{\}.*){2}`).MatchString(out) {
		t.Errorf("%s: want two tokens and two empty responses, got:\n%s", shell[0], out)
	}
	for _, match := range regexp.MustCompile(`"access_token":"([^"]+)"`).FindAllStringSubmatch(out, -1) {
		if claims := harness.Claims(t, match[1]); claims["tenant"] != "acme" {
			t.Errorf("%s: got claims %v, want tenant acme", shell[0], claims)
		}
	}
}

func checkRejectedLogins(t *testing.T, service LoginService, cookie string) {
	t.Helper()
	for name, form := range map[string]string{
		"a wrong password": "name=alice&password=x", "an unknown user": "name=bob&password=wonderland", "no password": "name=alice", "an empty form": "",
	} {
		for _, action := range []string{"login", "logout-everywhere"} {
			result := service.send(t, loginRequest{action: action, form: form, cookie: cookie})
			wantLoginResponse(t, action+" with "+name, result, http.StatusUnauthorized, "kept")
		}
	}
}
