users:
  - name: "root"
    certificate: true
    admin:
      - "*"
issuers:
  - name: "app"
    issuer: "https://login.example.com"
    # kvnode:refuse_bound_tokens
    audience:
      - "web"
      - "phone"
    require:
      - "aal=aal2"
      - "role!=guest"
    write:
      - "notes:user/{sub}/"
