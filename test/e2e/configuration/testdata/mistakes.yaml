# Each mistake is followed by a pattern for its message.
typos: [] # no section "typos"
history: {enabled: true}
types:
  - id: a
    mapping:
      events: ["site/{device}"]
    event_schema:
      schema: {type: nothing} # schema
    limits:
      client.queue: -5 # client.queue
  - id: b
    mapping:
      events: ["site/{device}"] # overlaps
  - id: a # also at fleet.yaml:5
  - id: c
    colour: red # no field "colour"
    class: Robot # one of
    certificate_hours: 1.000 # whole number
    commands: {commands: [{name: follows-from-the-others}]}
  - id: d
    certificate_hours: 99999 # 2160
  - description: nameless # needs its id
roles:
  - name: r
    permissions:
      - device:read
      - device:fly # device:fly
alarm_rules:
  - name: hot
    channel: celsius
    above: 8
    group: nowhere # no group "nowhere"
  - name: cold
    channel: celsius
    below: 1,5 # such as 7.5
    below: 2 # also in line 36
dashboards:
  - name: one
    panels:
      - kind: map
      - title: second
        kind: pie # kind must be
  - name: two
    sharing: {audience: private} # org or groups
routes:
  - name: literal
    from: a/#
    to: https://PEER
    password: hunter-literal # is a secret
  - name: unset
    from: a/#
    to: {env: NOT_SET} # set the environment variable NOT_SET
    ca: {file: absent.pem} # absent.pem
  - {name: there, from: x, to: "topic:y"}
  - {name: back, from: y, to: "topic:x"} # route "back"
  - {name: login, from: z, to: "https://me:hunter@PEER"} # as username and password
edge_fleets:
  - {name: empty, type: a} # needs its template
  - {name: broken, type: a, text: "sauces: []"} # sauces
policies:
  types:
    a: token
    ghost: token # ghost
