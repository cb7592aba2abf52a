// Reads {policy, requests} from standard input, and prints a list of {action, resource, allowed} for each request.
import { json } from 'node:stream/consumers';
import { runSimulation } from '@cloud-copilot/iam-simulate';
import { ACCOUNT, authorizations } from './authorizations.js';

const { policy, requests } = await json(process.stdin);

async function decide([action, resource, contextVariables = {}]) {
  const principal = `arn:aws:iam::${ACCOUNT}:user/sublet`;
  const simulation = {
    request: { principal, action, resource: { resource, accountId: ACCOUNT }, contextVariables },
    identityPolicies: [{ name: 'node', policy }],
    serviceControlPolicies: [],
    resourceControlPolicies: [],
  };
  const result = await runSimulation(simulation, {});
  if (result.resultType === 'error') throw new Error(`${action} on ${resource}: ${JSON.stringify(result.errors)}`);
  return { action, resource, allowed: result.overallResult === 'Allowed' };
}

const decisions = [];
for (const request of requests) decisions.push(await Promise.all((await authorizations(request)).map(decide)));
console.log(JSON.stringify(decisions));
