//! Endpoints for functions.

use alloy_primitives::B256;

use super::declare::endpoints;
use crate::functions::{FunctionInfo, FunctionLimits, FunctionLog, FunctionRequest, InvocationInfo};

endpoints! {
    /// Functions
    /// - response: list of Function: `{"name","state","image","address","scaling","machines","ready","running","waiting",
    ///   "invocations","rejected","spent","budget","daily_budget","problem"}`
    /// - command: `sublet function list`
    functions(): GET "/v1/functions", needs Read => Json Vec<FunctionInfo>;

    /// Deploy a function, or a new revision of it
    /// - request: `{"name":"api","port":8080,"via":"0x…","machine":BID,"options":{"image":"my/api:1","scaling":{"max":4}}}`
    /// - response: the Function
    /// - command: `sublet function deploy`
    deploy_function(): POST "/v1/functions", needs Trade, body FunctionRequest => Json FunctionInfo;

    /// A function
    /// - response: Function
    /// - command: `sublet function show`
    show_function(name: &str): GET "/v1/functions/{name}", needs Read => Json FunctionInfo;

    /// Change a function's scaling and budgets, without restarting its servers
    /// - request: `{"scaling":{"min":1,"max":4},"budget":null,"daily_budget":"…"}`
    /// - response: the Function
    /// - command: `sublet function set`
    set_function_limits(name: &str): POST "/v1/functions/{name}/limits", needs Trade, body FunctionLimits => Json FunctionInfo;

    /// The last output of a function's machines
    /// - response: list of `{"machine","lines"}`
    /// - command: `sublet function logs`
    function_logs(name: &str): GET "/v1/functions/{name}/logs", needs Trade => Json Vec<FunctionLog>;

    /// End a function, once its machines have finished their requests
    /// - response: the Function
    /// - command: `sublet function rm`
    remove_function(name: &str): DELETE "/v1/functions/{name}", needs Trade => Json FunctionInfo;

    /// The requests that a function's machine has served
    /// - response: `{"count","unanswered","millis"}`, all 0 for another machine
    /// - command: `sublet usage show`
    usage_invocations(id: B256): GET "/v1/leases/{id}/usage/invocations", needs Read => Json InvocationInfo;
}
