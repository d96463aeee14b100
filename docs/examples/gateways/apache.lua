-- Used by apache-introspection.conf and apache-keys.conf. Strips identity headers from incoming requests, so that
-- callers cannot impersonate a user. The patterns also match variant spellings, because many frameworks treat
-- OIDC-CLAIM-sub as OIDC_CLAIM_sub, and PHP does the same for OIDC.CLAIM.sub.
local IDENTITY = { "^signet", "^oidc%Wclaim", "^oauth2%Wclaim", "^client%Wcert$" }
local SAFE_METHODS = { GET = true, HEAD = true, OPTIONS = true }

function drop_identity(r)
    if not r.is_initial_req then -- after an internal redirect, the headers were set by Apache
        return apache2.DECLINED
    end
    -- mod_proxy drops every header that the caller names in Connection, even one that Apache has set.
    local connection = (r.headers_in["Connection"] or ""):lower()
    if connection:find("%Wclaim") then
        return 400
    end
    for name in pairs(r:headers_in_table()) do
        local lower = name:lower()
        -- With one of these headers, some frameworks turn a read or a preflight into a write.
        if SAFE_METHODS[r.method] and (lower:find("^x%Whttp%Wmethod") or lower:find("^x%Wmethod%Woverride")) then
            return 400
        end
        for _, pattern in ipairs(IDENTITY) do
            if lower:find(pattern) then
                r.headers_in[name] = nil
            end
        end
    end
    return apache2.DECLINED
end
