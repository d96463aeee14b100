package signer

type VerifiedCache = verifiedCache

const MaxRecent = maxRecent

func (c *verifiedCache) Get(compact string) (Token, bool) { return c.get(compact) }

func (c *verifiedCache) Put(token Token) { c.put(token) }
